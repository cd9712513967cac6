package packages

// caching is a package manager whose calls are quicker while they share a cache.
type caching interface {
	HoldCache() (release func())
}

// holdCache keeps a cache of the agent's own lists until release is called. Whatever reads these lists must hold it,
// or another reader could remove it meanwhile.
func (m *Machine) holdCache() (release func()) {
	if m.own != nil && m.own.Manager() != nil {
		if manager, ok := m.own.Manager().Scanner.(caching); ok {
			return manager.HoldCache()
		}
	}
	return func() {}
}
