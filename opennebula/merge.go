package opennebula

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/beevik/etree"

	"one-clvm/internal/failpoint"
)

// merge sets attributes in the template of an object (kind "image", "datastore" or "vm"), and leaves
// the others there.
//
// An oned before 4.8 ignores that it is to merge, and replaces the template. It is given the whole
// one, in a single call, so that a crash leaves the old template or the new one. What somebody else
// changes between the question for it and that call is lost.
func (c *Client) merge(ctx context.Context, kind string, id int, attributes []Attribute) error {
	const merge = 1
	template := TemplateText(attributes)
	merges, err := c.merges(ctx)
	if err == nil && !merges {
		template, err = c.wholeTemplate(ctx, kind, id, attributes)
	}
	if err == nil {
		failpoint.Change("update " + kind)
		_, err = c.call(ctx, "one."+kind+".update", id, template, merge)
	}
	if err != nil {
		return fmt.Errorf("%s %d: %w", kind, id, err)
	}
	return nil
}

// merges asks oned whether it is one that merges. One that has no such call, or whose answer is no
// version, is taken for an old one: the whole template is right for all of them.
func (c *Client) merges(ctx context.Context) (bool, error) {
	text, err := c.call(ctx, "one.system.version")
	var failed *APIError
	if errors.As(err, &failed) && failed.Code == codeNoMethod {
		return false, nil
	}
	v, _ := ParseVersion(text) // else the zero Version
	return v.AtLeast(4, 8, 0), err
}

// wholeTemplate is the template that an object has, with the attributes in it. It is XML, which
// oned takes as well: so no value has to be quoted anew.
func (c *Client) wholeTemplate(ctx context.Context, kind string, id int, attributes []Attribute) (string, error) {
	template, err := c.editableTemplate(ctx, kind, id)
	if err != nil {
		return "", err
	}
	for _, a := range attributes {
		for _, old := range template.SelectElements(a.Name) {
			template.RemoveChild(old)
		}
		template.CreateElement(a.Name).SetText(a.Value)
	}
	for _, e := range template.ChildElements() {
		if e.Text() == "" && len(e.ChildElements()) == 0 {
			template.RemoveChild(e) // an empty element crashes an old oned
		}
	}
	return etree.NewDocumentWithRoot(template).WriteToString()
}

// editableTemplate returns the template that the update call of an object changes: USER_TEMPLATE of a VM, and TEMPLATE
// of any other object.
func (c *Client) editableTemplate(ctx context.Context, kind string, id int) (*etree.Element, error) {
	document, err := c.call(ctx, "one."+kind+".info", id)
	if err != nil {
		return nil, err
	}
	root, err := parseRoot(strings.NewReader(document), strings.ToUpper(kind))
	if err != nil {
		return nil, err
	}
	name := "TEMPLATE"
	if kind == "vm" {
		name = "USER_TEMPLATE"
	}
	template := root.SelectElement(name)
	if template == nil {
		return nil, fmt.Errorf("%w: %s is missing", ErrDocument, name)
	}
	return template, nil
}
