//go:build !linux

package local

// asOwner runs f. Package managers that let others write to their directories run on Linux only.
func asOwner(_ string, f func() error) error { return f() }
