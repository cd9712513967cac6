//go:build linux

package patches

import (
	"encoding/json"
	"io"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
	"redflag/agent/packages/transaction"
	"redflag/api"
)

// box is a machine whose engine installs patch sets.
type box struct{ enginetest.Box }

func newBox(t *testing.T) box {
	t.Helper()
	b := enginetest.New(t)
	b.Setup = func(e *install.Engine) { Register(e) }
	return box{b}
}

// patchBox is a machine with version 1.0 of the packages solid and fragile, and a package
// source that also has 2.0.
func patchBox(t *testing.T) box {
	t.Helper()
	b := newBox(t)
	b.NeedApt(t)
	installtest.UseApt(t)
	for _, version := range []string{"1.0", "2.0"} {
		for _, name := range []string{"fragile", "solid"} {
			b.Offer(t, name, version, namedDeb(t, name, version, "exit 0"))
		}
	}
	b.Dpkg(t, "--install", b.Path("pool", "solid_1.0.deb"), b.Path("pool", "fragile_1.0.deb"))
	return b
}

// cannotReturn makes version 1.0 of a package too large for a copy, and takes it from the source.
func (b box) cannotReturn(t *testing.T, name string) {
	t.Helper()
	control := "Package: " + name + "\nVersion: 1.0\nArchitecture: all\nMaintainer: m\nDescription: d\nInstalled-Size: 2000000000\n"
	b.Offer(t, name, "1.0", installtest.DebNamed(t, name, "1.0", map[string]string{"DEBIAN/control": control}))
	b.Dpkg(t, "--install", b.Path("pool", name+"_1.0.deb"))
	require.NoError(t, os.Remove(b.Path("pool", name+"_1.0.deb")))
}

// namedDeb is a package whose installation ends with a script.
func namedDeb(t *testing.T, name, version, postinst string) []byte {
	t.Helper()
	return installtest.DebNamed(t, name, version, map[string]string{"DEBIAN/postinst": "#!/bin/sh\n" + postinst + "\n"})
}

func patchSet(t *testing.T) (versions.Record, []byte) {
	t.Helper()
	set := installtest.PatchSet(t, map[string]string{"fragile": "2.0", "solid": "2.0"})
	return enginetest.RecordFor(api.InstallPatches, "2026.1", set), set
}

const (
	allOld = "fragile 1.0 installed\nsolid 1.0 installed"
	allNew = "fragile 2.0 installed\nsolid 2.0 installed"
)

func TestMachineRunsASetIfItHasOneOfItsPackages(t *testing.T) {
	for name, want := range map[string]bool{"absent": false, "solid": true} {
		b := patchBox(t)
		set := installtest.PatchSet(t, map[string]string{name: "2.0"})
		r := enginetest.RecordFor(api.InstallPatches, "2026.1", set)
		require.NoError(t, b.Install(t, r, set))
		current, err := b.Engine(t).Store.Current("app")
		require.NoError(t, err)
		result, err := Register(b.Engine(t)).PatchResult(t.Context(), install.Progress{New: *current})
		require.NoError(t, err)
		require.Equal(t, want, *result.Tried, name)
	}
}

// A distribution offers only the newest version, and a ship may have no link.
func TestPatchSetRollbackWithoutItsSource(t *testing.T) {
	b := patchBox(t)
	for _, name := range []string{"fragile", "solid"} {
		require.NoError(t, os.Remove(b.Path("pool", name+"_1.0.deb")))
	}
	r, set := patchSet(t)
	r.Install.Checks, r.Install.CheckWithin = []api.HealthCheck{{Kind: api.CheckCommand, Target: "false"}}, api.Duration(1)
	require.ErrorAs(t, b.Install(t, r, set), new(*install.RolledBackError))
	require.Equal(t, allOld, b.Packages(t))

	r.Install.Checks = nil
	require.NoError(t, b.Install(t, r, set))
	require.NoError(t, os.RemoveAll(b.Path("pool")))
	require.NoError(t, b.RollBack(t))
	require.Equal(t, allOld, b.Packages(t))
	left, err := os.ReadDir(b.Engine(t).Store.Path("app", dirSaved))
	require.NoError(t, err)
	require.Empty(t, left)
}

// A package fails, and its next version does not. The rollback after the second try returns
// to the versions before the first one.
func TestPatchSetRollbackAfterASecondTry(t *testing.T) {
	b := patchBox(t)
	r, set := patchSet(t)
	b.Offer(t, "fragile", "2.0", namedDeb(t, "fragile", "2.0", "exit 1"))
	require.ErrorContains(t, b.Install(t, r, set), "the other packages stay upgraded")
	require.NoError(t, b.Engine(t).Store.Prune("app"))
	require.Equal(t, "fragile 1.0 installed\nsolid 2.0 installed", b.Packages(t))

	b.Offer(t, "fragile", "2.0", namedDeb(t, "fragile", "2.0", "exit 0"))
	require.NoError(t, b.Install(t, r, set))
	require.NoError(t, b.Engine(t).Store.Prune("app"))
	require.Equal(t, allNew, b.Packages(t))
	require.NoError(t, b.RollBack(t))
	require.Equal(t, allOld, b.Packages(t))
}

// A patch set is installed again after a rollback, when the machine has other versions than
// the first time.
func TestPatchSetRollbackAfterARollback(t *testing.T) {
	b := patchBox(t)
	r, set := patchSet(t)
	require.NoError(t, b.Install(t, r, set))
	require.NoError(t, b.RollBack(t))
	require.Equal(t, allOld, b.Packages(t))

	b.Offer(t, "solid", "1.5", namedDeb(t, "solid", "1.5", "exit 0"))
	b.Dpkg(t, "--install", b.Path("pool", "solid_1.5.deb"))
	require.NoError(t, b.Install(t, r, set))
	require.NoError(t, b.Engine(t).Store.Prune("app"))
	require.Equal(t, allNew, b.Packages(t))
	require.NoError(t, b.RollBack(t))
	require.Equal(t, "fragile 1.0 installed\nsolid 1.5 installed", b.Packages(t))
}

// TestPatchSetRollbackOverARestart stops the agent while apt returns to the versions before. The
// next start waits for that apt, and leaves its files alone.
func TestPatchSetRollbackOverARestart(t *testing.T) {
	b := patchBox(t)
	r, set := patchSet(t)
	b.Offer(t, "fragile", "1.0", namedDeb(t, "fragile", "1.0", `test "$2" = 2.0 || exit 0; : > `+b.Path("returning")+"; until test -e "+b.Path("restarted")+"; do sleep 0.05; done; sleep 0.5"))
	b.Dpkg(t, "--install", b.Path("pool", "fragile_1.0.deb"))
	r.Install.Checks, r.Install.CheckWithin = []api.HealthCheck{{Kind: api.CheckCommand, Target: "false"}}, api.Duration(1)
	stop := make(chan struct{})
	go func() {
		defer close(stop)
		for t.Context().Err() == nil {
			if _, err := os.Stat(b.Path("returning")); err == nil {
				return
			}
			time.Sleep(time.Millisecond)
		}
	}()
	require.ErrorIs(t, b.Engine(t).Run(t.Context(), &install.Job{
		Progress: install.Progress{New: r}, Save: b.Save, Log: hclog.NewNullLogger(), Stop: stop,
		Fill: func(w io.Writer) error { _, err := w.Write(set); return err },
	}), transaction.ErrDetached)
	b.Write(t, "restarted", "")
	enginetest.RequireRolledBack(t, b.Work(t, set, nil))
	require.Equal(t, allOld, b.Packages(t))
}

// result is what the last job has recorded of a patch set.
func (b box) result(tb testing.TB) *api.PatchResult {
	tb.Helper()
	raw, err := os.ReadFile(b.Path("job.json"))
	require.NoError(tb, err)
	var p install.Progress
	require.NoError(tb, json.Unmarshal(raw, &p))
	require.NotNil(tb, p.Patches)
	return p.Patches
}
