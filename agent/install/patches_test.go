//go:build linux

package install

import (
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/host/versions"
	"redflag/agent/install/installtest"
	"redflag/agent/packages/transaction"
	"redflag/api"
)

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

// packages lists what dpkg has.
func (b box) packages(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("dpkg-query", "--root="+b.Path("root"), "--show", "--showformat=${Package} ${Version} ${db:Status-Status}\n").Output()
	require.NoError(t, err)
	return strings.TrimSpace(string(out))
}

func patchSet(t *testing.T) (versions.Record, []byte) {
	t.Helper()
	set := installtest.PatchSet(t, map[string]string{"fragile": "2.0", "solid": "2.0"})
	return recordFor(api.InstallPatches, "2026.1", set), set
}

// rollBack returns to the version before, as an operator's command does.
func (b box) rollBack(t *testing.T) error {
	t.Helper()
	store := b.engine(t).Store
	cur, err := store.Current("app")
	require.NoError(t, err)
	prev, err := store.Previous("app")
	require.NoError(t, err)
	require.NotNil(t, prev)
	b.begin(t, Progress{New: *prev, Old: cur, IsRollback: true})
	err = b.work(t, nil, nil)
	require.NoError(t, store.Prune("app"))
	return err
}

const (
	allOld = "fragile 1.0 installed\nsolid 1.0 installed"
	allNew = "fragile 2.0 installed\nsolid 2.0 installed"
)

func TestMachineRunsASetIfItHasOneOfItsPackages(t *testing.T) {
	for name, want := range map[string]bool{"absent": false, "solid": true} {
		b := patchBox(t)
		set := installtest.PatchSet(t, map[string]string{name: "2.0"})
		r := recordFor(api.InstallPatches, "2026.1", set)
		require.NoError(t, b.install(t, r, set))
		current, err := b.engine(t).Store.Current("app")
		require.NoError(t, err)
		result, err := RegisterPatches(b.engine(t)).PatchResult(t.Context(), Progress{New: *current})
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
	require.ErrorAs(t, b.install(t, r, set), new(*RolledBackError))
	require.Equal(t, allOld, b.packages(t))

	r.Install.Checks = nil
	require.NoError(t, b.install(t, r, set))
	require.NoError(t, os.RemoveAll(b.Path("pool")))
	require.NoError(t, b.rollBack(t))
	require.Equal(t, allOld, b.packages(t))
	left, err := os.ReadDir(b.engine(t).Store.Path("app", dirSaved))
	require.NoError(t, err)
	require.Empty(t, left)
}

// A package fails, and its next version does not. The rollback after the second try returns
// to the versions before the first one.
func TestPatchSetRollbackAfterASecondTry(t *testing.T) {
	b := patchBox(t)
	r, set := patchSet(t)
	b.Offer(t, "fragile", "2.0", namedDeb(t, "fragile", "2.0", "exit 1"))
	require.ErrorContains(t, b.install(t, r, set), "the other packages stay upgraded")
	require.NoError(t, b.engine(t).Store.Prune("app"))
	require.Equal(t, "fragile 1.0 installed\nsolid 2.0 installed", b.packages(t))

	b.Offer(t, "fragile", "2.0", namedDeb(t, "fragile", "2.0", "exit 0"))
	require.NoError(t, b.install(t, r, set))
	require.NoError(t, b.engine(t).Store.Prune("app"))
	require.Equal(t, allNew, b.packages(t))
	require.NoError(t, b.rollBack(t))
	require.Equal(t, allOld, b.packages(t))
}

// A patch set is installed again after a rollback, when the machine has other versions than
// the first time.
func TestPatchSetRollbackAfterARollback(t *testing.T) {
	b := patchBox(t)
	r, set := patchSet(t)
	require.NoError(t, b.install(t, r, set))
	require.NoError(t, b.rollBack(t))
	require.Equal(t, allOld, b.packages(t))

	b.Offer(t, "solid", "1.5", namedDeb(t, "solid", "1.5", "exit 0"))
	b.Dpkg(t, "--install", b.Path("pool", "solid_1.5.deb"))
	require.NoError(t, b.install(t, r, set))
	require.NoError(t, b.engine(t).Store.Prune("app"))
	require.Equal(t, allNew, b.packages(t))
	require.NoError(t, b.rollBack(t))
	require.Equal(t, "fragile 1.0 installed\nsolid 1.5 installed", b.packages(t))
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
	require.ErrorIs(t, b.engine(t).Run(t.Context(), &Job{
		Progress: Progress{New: r}, Save: b.save, Log: hclog.NewNullLogger(), Stop: stop,
		Fill: func(w io.Writer) error { _, err := w.Write(set); return err },
	}), transaction.ErrDetached)
	b.set(t, "restarted", "")
	requireRolledBack(t, b.work(t, set, nil))
	require.Equal(t, allOld, b.packages(t))
}
