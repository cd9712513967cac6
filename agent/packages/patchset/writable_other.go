//go:build !unix

package patchset

// Writable returns nil: only services on Unix have a read-only file system.
func Writable(string) error { return nil }
