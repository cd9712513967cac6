package apt

import (
	"context"
	"time"

	"redflag/api"
)

// Packages implements packages.Lister.
func (m *Manager) Packages(ctx context.Context) ([]api.Package, error) {
	return m.database().Inventory(ctx)
}

// PackagesChanged implements packages.Lister.
func (m *Manager) PackagesChanged() time.Time { return m.Changed("var/lib/dpkg/status") }
