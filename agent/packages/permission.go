package packages

// guarded is a package manager that needs write access to the system.
type guarded interface {
	// Writable returns the error with which it would refuse to install.
	Writable() error
}

// MayNotPatch reports whether this process lacks the permission to install packages.
func (m *Machine) MayNotPatch() bool {
	manager, ok := m.Patcher().(guarded)
	return ok && manager.Writable() != nil
}
