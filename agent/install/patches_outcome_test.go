//go:build linux

package install

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/install/installtest"
	"redflag/agent/packages"
	"redflag/agent/system"
	"redflag/api"
)

// dpkg dies while it configures the first of two healthy packages.
func TestInterruptedDpkgUndoesNothing(t *testing.T) {
	b := patchBox(t)
	b.Offer(t, "fragile", "2.0", namedDeb(t, "fragile", "2.0", "test -e "+b.Path("died")+" || { : >"+b.Path("died")+"; kill -9 $PPID; }"))
	r, set := patchSet(t)
	err := b.install(t, r, set)
	require.ErrorContains(t, err, "the packages that were upgraded stay")
	require.Equal(t, allNew, b.packages(t))
}

// Both packages are broken, and the source has the previous version of only one.
func TestReportNamesWhatWasReallyUndone(t *testing.T) {
	b := patchBox(t)
	require.NoError(t, os.Remove(b.Path("pool", "solid_1.0.deb")))
	b.Offer(t, "fragile", "2.0", namedDeb(t, "fragile", "2.0", "exit 1"))
	b.Offer(t, "solid", "2.0", namedDeb(t, "solid", "2.0", "exit 1"))
	r, set := patchSet(t)
	err := b.install(t, r, set)
	require.Equal(t, "fragile 1.0 installed\nsolid 2.0 half-configured", b.packages(t), err)
	require.ErrorContains(t, err, "undone: fragile 2.0; still installed half-way: solid 2.0;")
	require.Equal(t, "its install failed, and the machine has 1.0", b.result(t).Failed[0].Reason)
}

// bootBox is a patchBox whose kernels are files of the test, and that reboots by changing its boot ID.
type bootBox struct {
	box
	reboot string // script
}

func newBootBox(t *testing.T, reboot string) bootBox {
	t.Helper()
	b := bootBox{patchBox(t), reboot}
	for name, content := range map[string]string{
		"boot_id": "0", "reboots": "", "system/proc/sys/kernel/osrelease": "6.1.0-9-amd64", "system/boot/vmlinuz-6.1.0-9-amd64": "", "system/boot/vmlinuz-6.1.0-40-amd64": "",
	} {
		require.NoError(t, os.MkdirAll(filepath.Dir(b.Path(name)), 0o700))
		b.set(t, name, content)
	}
	return b
}

// patchDay installs a set, and returns its result and the number of reboots so far.
func (b bootBox) patchDay(t *testing.T, version string) (e *Engine, reboots int, err error) {
	t.Helper()
	e = b.engine(t)
	e.Host.Machine = packages.With(&system.System{Root: b.Path("system")}, e.Host.Machine.Manager())
	e.Host.RebootCommand, e.Host.DownWithin = []string{"/bin/sh", "-c", "cd " + b.Dir + "; " + b.reboot}, time.Millisecond
	set := installtest.PatchSet(t, map[string]string{"fragile": "2.0", "solid": "2.0"})
	r := recordFor(api.InstallPatches, version, set)
	r.Name, r.Install.Reboot = api.PatchesArtifact, api.RebootIfNeeded
	old, err := e.Store.Current(r.Name)
	require.NoError(t, err)
	announced := false
	err = e.Run(t.Context(), &Job{
		Progress: Progress{New: r, Old: old}, Save: b.save, Log: hclog.NewNullLogger(),
		Fill:         func(w io.Writer) error { _, err := w.Write(set); return err },
		BeforeReboot: func(context.Context) { announced = true },
	})
	count, readErr := os.ReadFile(b.Path("reboots"))
	require.NoError(t, readErr)
	require.True(t, announced || version != "2026.1", "a reboot is announced")
	return e, len(count), err
}

const reboots = "echo >>reboots; wc -c <reboots >boot_id"

func TestKernelThatDoesNotBoot(t *testing.T) {
	b := newBootBox(t, reboots)
	_, n, err := b.patchDay(t, "2026.1")
	require.Equal(t, api.ErrorBoot, ClassOf(err))
	require.ErrorContains(t, err, "kernel 6.1.0-40-amd64 is installed, and 6.1.0-9-amd64 is running")
	require.Equal(t, "1 "+allNew, fmt.Sprint(n, " ", b.packages(t)))

	_, n, err = b.patchDay(t, "2026.2")
	require.NoError(t, err)
	require.Equal(t, 1, n, "the next set does not restart in vain")

	b.reboot += "; echo 6.1.0-40-amd64 >system/proc/sys/kernel/osrelease" // the administrator has fixed the boot loader
	_, n, err = b.patchDay(t, "2026.1")
	require.NoError(t, err)
	require.Equal(t, 2, n, "a retry restarts")
}

func TestRefusedRebootIsPending(t *testing.T) {
	b := newBootBox(t, `echo 'Operation inhibited by "backup"' >&2; exit 1`)
	e, _, err := b.patchDay(t, "2026.1")
	require.NoError(t, err)
	require.Equal(t, allNew, b.packages(t))
	require.Contains(t, e.RefusedReboot(), `Operation inhibited by "backup"`)
	b.set(t, "boot_id", "later")
	require.Empty(t, e.RefusedReboot())
}

// The machine has rebooted since the services were recorded.
func TestServicesAfterAReboot(t *testing.T) {
	before := running{BootID: "1", Daemons: map[string]system.Service{"web": {Enabled: true}, "by-hand": {}}}
	for want, web := range map[string]system.Service{"[] false": {Running: true}, "[web] true": {Starting: true}, "[web] false": {}} {
		now := map[string]system.Service{"web": web, "by-hand": {}, "at-every-boot": {Failed: true, Enabled: true}}
		require.Equal(t, want, fmt.Sprint(before.down(now, nil, []string{"at-every-boot"}, "2")))
	}
}
