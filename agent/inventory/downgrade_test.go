package inventory

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

// webAt is a machine with one package.
type webAt struct {
	version string
	changed time.Time
}

func (m *webAt) PackagesChanged() time.Time { return m.changed }

func (m *webAt) Packages(context.Context) ([]api.Package, error) {
	return []api.Package{{Kind: api.PackageDeb, Name: "web", Arch: "all", Version: m.version}}, nil
}

func TestOnlyADowngradeAsksForAScan(t *testing.T) {
	machine := &webAt{}
	var asked []string
	cfg := Config{
		DataDir: t.TempDir(), Machine: machine, Logger: hclog.NewNullLogger(),
		Payloads:    func() ([]api.Installed, error) { return nil, nil },
		OnDowngrade: func() { asked = append(asked, machine.version) },
		Send: func(context.Context, api.PackageReport) (api.PackageReceipt, error) {
			return api.PackageReceipt{Stored: true}, nil
		},
	}
	for _, version := range []string{"9", "10", "2", "2"} {
		*machine = webAt{version, machine.changed.Add(time.Hour)}
		New(cfg).look(t.Context(), time.Now(), false) // as after a restart
	}
	require.Equal(t, []string{"2"}, asked)
}
