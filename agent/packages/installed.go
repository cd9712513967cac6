package packages

import (
	"context"
	"time"

	"redflag/api"
)

// Lister says what is installed. It changes nothing and fetches nothing.
type Lister interface {
	// Packages lists all installed packages.
	Packages(ctx context.Context) ([]api.Package, error)
	// PackagesChanged returns when the installed packages last changed, or zero if unknown. It starts no
	// program.
	PackagesChanged() time.Time
}

// Packages implements Lister. A machine without a package manager has none.
func (m *Machine) Packages(ctx context.Context) ([]api.Package, error) {
	manager := m.Manager()
	if manager == nil {
		return nil, nil
	}
	all, err := manager.Packages(ctx)
	for i, p := range all {
		if p.Source == p.Name {
			all[i].Source = ""
		}
	}
	return all, err
}

// PackagesChanged implements Lister.
func (m *Machine) PackagesChanged() time.Time {
	if manager := m.Manager(); manager != nil {
		return manager.PackagesChanged()
	}
	return time.Time{}
}
