package diskimage

import (
	"errors"
	"fmt"
)

// Sentinels. Test with errors.Is.
var (
	// ErrFormat means that the file is damaged or has another format.
	ErrFormat = errors.New("the file is damaged, or has another format")
	// ErrTruncated means that the file ends before the disk's tables or data end. It also matches ErrFormat.
	ErrTruncated = fmt.Errorf("%w: it is truncated", ErrFormat)
	// ErrRefused means that the file is intact but unsupported: for example, it is encrypted or needs another file.
	ErrRefused = errors.New("the disk is refused")
)

// fileError is an error about the content of a user's file. Its text begins with the cause, because oned keeps only
// the first 100 characters of a VM's error.
type fileError struct {
	kind                error
	cause, name, detail string
}

func (e *fileError) Error() string { return fmt.Sprintf("%s (%s): %s", e.cause, e.name, e.detail) }

func (e *fileError) Unwrap() error { return e.kind }

// NewError returns an error that matches kind and reads "cause (name): detail". name is the user's path or URL.
func NewError(kind error, cause, name, detail string) error {
	return &fileError{kind, cause, name, detail}
}

// NewTruncatedError returns an ErrTruncated for a kind of file, such as "gzip file". evidence states what is missing.
func NewTruncatedError(kind, name, evidence string) error {
	return NewError(ErrTruncated, "the "+kind+" is truncated", name, evidence+"; download or copy the file again")
}

// adviceFlatten is the advice for a disk whose content is partly in other files.
const adviceFlatten = `convert the disk to a single file with the program that created it, or with "qemu-img convert -O qcow2"`

// reportTruncated returns the error for a file that must have at least needed bytes.
func (s *source) reportTruncated(needed int64) error {
	return NewTruncatedError(s.format.String()+" file", s.name, fmt.Sprintf("the disk needs at least %d bytes of the file", needed))
}

// reportDamaged returns an ErrFormat with the formatted evidence.
func (s *source) reportDamaged(format string, args ...any) error {
	return NewError(ErrFormat, "the "+s.format.String()+" file is damaged", s.name, fmt.Sprintf(format, args...)+"; export or copy the file again")
}

// reportOtherFormat returns the error for a file without the signature of its format.
func (s *source) reportOtherFormat() error {
	return NewError(ErrFormat, "the file is not a "+s.format.String()+" file", s.name, "its signature is missing; specify the file's actual format")
}

// refuse returns an ErrRefused. property continues the sentence "the FORMAT file ...".
func (s *source) refuse(property, advice string) error {
	return NewError(ErrRefused, "the "+s.format.String()+" file "+property, s.name, advice)
}

// refuseSnapshot returns the error for a file that holds only the changes to another disk.
func (s *source) refuseSnapshot() error {
	return s.refuse("is a snapshot of another disk", adviceFlatten)
}
