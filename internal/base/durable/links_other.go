//go:build !linux

package durable

import "errors"

// CanLink is false on this system. Windows, for example, cannot delete a file while it is open under another name.
const CanLink = false

// IsLinked always reports false on this system, where RedFlag makes no hard links.
func IsLinked(string) bool { return false }

// LinkAsNew makes no link on this system, and returns errors.ErrUnsupported.
func LinkAsNew(_, _ string) error { return errors.ErrUnsupported }
