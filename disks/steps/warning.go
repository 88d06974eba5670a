package steps

import "context"

// WarnVM adds the warnings of an action to the template of a VM. A failure is logged and does not fail the action.
func (x *Executor) WarnVM(ctx context.Context, action string, id int) {
	if x.DryRun || id < 0 {
		return
	}
	_ = x.Report.StoreWarnings(ctx, action, func(ctx context.Context, warnings []string) error { // logs the error
		return x.Records.AddVMWarnings(ctx, id, warnings)
	})
}

// WarnImage adds the warnings of an action to the template of the image that findID returns. findID is called only
// if there are warnings. An error is logged and returned.
func (x *Executor) WarnImage(ctx context.Context, action string, findID func(context.Context) (int, error)) error {
	if x.DryRun {
		return nil
	}
	return x.Report.StoreWarnings(ctx, action, func(ctx context.Context, warnings []string) error {
		id, err := findID(ctx)
		if err != nil {
			return err
		}
		return x.Records.AddImageWarnings(ctx, id, warnings)
	})
}
