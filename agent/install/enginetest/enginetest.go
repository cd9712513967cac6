// Package enginetest runs the engine of package install on a simulated machine, as an agent does.
//
// It is for the tests of installers, and must use only what package install exports.
package enginetest

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"os"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/install/installtest"
	"redflag/agent/packages"
	"redflag/api"
	"redflag/internal/base/durable"
)

// Box is a machine in a directory with a store and a journal of one job.
type Box struct {
	installtest.Box

	// Setup, if not nil, is called with each new engine, for example to register an installer.
	Setup func(*install.Engine)
}

// New returns a machine on which nothing is installed.
func New(tb testing.TB) Box {
	tb.Helper()
	return Box{Box: installtest.Box{Dir: tb.TempDir()}}
}

// Engine returns the engine of an agent that starts now.
func (b Box) Engine(tb testing.TB) *install.Engine {
	tb.Helper()
	s, err := versions.Open(b.Path("artifacts"))
	require.NoError(tb, err)
	exe := b.Path("base")
	if next, err := install.UpdatedBinary(s.Dir, exe); err == nil && next != "" {
		exe = next
	}
	e := &install.Engine{Store: s, Host: install.Host{
		DeviceType: "test-device", ModulesDir: b.Path("modules"), Executable: exe, ServiceBinary: b.Path("base"),
		Dpkg:       b.DpkgArgs(),
		Machine:    packages.Of(&system.System{Dpkg: b.DpkgArgs()}),
		BootIDFile: b.Path("boot_id"), RevertPause: 1,
		Prove:  func(context.Context, string) error { return nil },
		Polled: func(context.Context) error { return nil },
	}}
	if b.Setup != nil {
		b.Setup(e)
	}
	return e
}

// Begin journals a job.
func (b Box) Begin(tb testing.TB, p install.Progress) {
	tb.Helper()
	require.NoError(tb, b.Save(&p))
}

// Save writes the journal.
func (b Box) Save(p *install.Progress) error {
	raw, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return durable.WriteFile(b.Path("job.json"), raw, 0o600)
}

// Work goes on with the journalled job, as a start of the agent does, until
// its outcome. The agent starts again as often as it has to.
func (b Box) Work(tb testing.TB, payload []byte, step func(string) error) error {
	tb.Helper()
	for {
		raw, err := os.ReadFile(b.Path("job.json"))
		require.NoError(tb, err)
		job := &install.Job{
			Save: b.Save, Log: hclog.NewNullLogger(),
			Fill: func(w io.Writer) error { _, err := w.Write(payload); return err },
		}
		require.NoError(tb, json.Unmarshal(raw, &job.Progress))
		e := b.Engine(tb)
		e.OnStep(step)
		err = e.Run(tb.Context(), job)
		if !errors.Is(err, install.ErrRestart) {
			return err
		}
	}
}

// Install runs a job without a crash.
func (b Box) Install(tb testing.TB, r versions.Record, payload []byte) error {
	tb.Helper()
	cur, err := b.Engine(tb).Store.Current(r.Name)
	require.NoError(tb, err)
	b.Begin(tb, install.Progress{New: r, Old: cur})
	return b.Work(tb, payload, nil)
}

// RecordFor returns the record of a version of the artifact "app".
func RecordFor(kind api.InstallType, version string, payload []byte) versions.Record {
	sum := sha256.Sum256(payload)
	return versions.Record{
		Name: "app", Version: version, FileName: "app.bin", Length: int64(len(payload)),
		SHA256: hex.EncodeToString(sum[:]), InfoHash: "info " + version,
		Install: &api.Install{Type: kind, UnpackedSize: 1 << 20, UnpackedFiles: 100},
	}
}

// RollBack returns to the version before, as an operator's command does.
func (b Box) RollBack(t *testing.T) error {
	t.Helper()
	store := b.Engine(t).Store
	cur, err := store.Current("app")
	require.NoError(t, err)
	prev, err := store.Previous("app")
	require.NoError(t, err)
	require.NotNil(t, prev)
	b.Begin(t, install.Progress{New: *prev, Old: cur, IsRollback: true})
	err = b.Work(t, nil, nil)
	require.NoError(t, store.Prune("app"))
	return err
}

// RequireRolledBack fails the test unless err says that an install was rolled back.
func RequireRolledBack(t *testing.T, err error) *install.RolledBackError {
	t.Helper()
	var back *install.RolledBackError
	require.ErrorAs(t, err, &back)
	return back
}
