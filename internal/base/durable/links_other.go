//go:build !linux

package durable

// CanLink is false on this system. Windows, for example, cannot delete a file while it is open under another name.
const CanLink = false

// IsLinked always reports false on this system, where RedFlag makes no hard links.
func IsLinked(string) bool { return false }

// LinkAsNew makes no link on this system, and reports false.
func LinkAsNew(_, _ string) bool { return false }
