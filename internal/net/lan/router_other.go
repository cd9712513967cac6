//go:build !linux && !windows

package lan

// DefaultRouter returns the zero Router: it is not known on this system.
func DefaultRouter() Router { return Router{} }
