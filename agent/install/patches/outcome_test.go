//go:build linux

package patches

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/host/workloads"
	"redflag/agent/install"
	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
	"redflag/agent/packages"
	"redflag/api"
)

// dpkg dies while it configures the first of two healthy packages.
func TestInterruptedDpkgUndoesNothing(t *testing.T) {
	b := patchBox(t)
	b.Offer(t, "fragile", "2.0", namedDeb(t, "fragile", "2.0", "test -e "+b.Path("died")+" || { : >"+b.Path("died")+"; kill -9 $PPID; }"))
	r, set := patchSet(t)
	err := b.Install(t, r, set)
	require.ErrorContains(t, err, "the packages that were upgraded stay")
	require.Equal(t, allNew, b.Packages(t))
}

// Both packages are broken, and only one can return to its previous version.
func TestReportNamesWhatWasReallyUndone(t *testing.T) {
	b := patchBox(t)
	b.cannotReturn(t, "solid")
	b.Offer(t, "fragile", "2.0", namedDeb(t, "fragile", "2.0", "exit 1"))
	b.Offer(t, "solid", "2.0", namedDeb(t, "solid", "2.0", "exit 1"))
	r, set := patchSet(t)
	err := b.Install(t, r, set)
	require.Equal(t, "fragile 1.0 installed\nsolid 2.0 half-configured", b.Packages(t), err)
	require.ErrorContains(t, err, "undone: fragile 2.0; still installed half-way: solid 2.0;")
	require.Regexp(t, "^its install failed, and the machine has 1.0: .*exit status 1", b.result(t).Failed[0].Reason)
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
		b.Write(t, name, content)
	}
	return b
}

// patchDay installs a set, and returns its result and the number of reboots so far.
func (b bootBox) patchDay(t *testing.T, version string) (e *install.Engine, reboots int, err error) {
	t.Helper()
	e = b.Engine(t)
	e.Host.Machine = packages.With(&system.System{Root: b.Path("system")}, e.Host.Machine.Manager())
	e.Host.RebootCommand, e.Host.DownWithin = []string{"/bin/sh", "-c", "cd " + b.Dir + "; " + b.reboot}, time.Millisecond
	set := installtest.PatchSet(t, map[string]string{"fragile": "2.0", "solid": "2.0"})
	r := enginetest.RecordFor(api.InstallPatches, version, set)
	r.Name, r.Install.Reboot = api.PatchesArtifact, api.RebootIfNeeded
	old, err := e.Store.Current(r.Name)
	require.NoError(t, err)
	announced := false
	err = e.Run(t.Context(), &install.Job{
		Progress: install.Progress{New: r, Old: old}, Save: b.Save, Log: hclog.NewNullLogger(),
		Fill:          func(w io.Writer) error { _, err := w.Write(set); return err },
		BeforeRestart: func(context.Context, bool) error { announced = true; return nil },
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
	require.Equal(t, api.ErrorBoot, install.ClassOf(err))
	require.ErrorContains(t, err, "kernel 6.1.0-40-amd64 is installed, and 6.1.0-9-amd64 is running")
	require.Equal(t, "1 "+allNew, fmt.Sprint(n, " ", b.Packages(t)))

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
	require.Equal(t, allNew, b.Packages(t))
	require.Contains(t, Register(e).RefusedReboot(), `Operation inhibited by "backup"`)
	b.Write(t, "boot_id", "later")
	require.Empty(t, Register(e).RefusedReboot())
}

// TestServicesAfterAReboot follows one enabled service through the seconds after a boot. Beside it, a
// service that was started by hand is gone, and another one fails as at every boot.
func TestServicesAfterAReboot(t *testing.T) {
	until := func(second int, first, then system.Service) func(int) system.Service {
		return func(now int) system.Service {
			if now < second {
				return first
			}
			return then
		}
	}
	runs, retries := system.Service{Running: true}, system.Service{Failed: true, Retrying: true}
	for name, tc := range map[string]struct {
		web   func(second int) system.Service
		fails bool
	}{
		"runs":                     {web: until(0, runs, runs)},
		"waits for the network":    {web: until(200, system.Service{Starting: true}, runs)},
		"is started by another":    {web: until(30, system.Service{}, runs)},
		"fails without a database": {web: until(10, retries, system.Service{Running: true, Restarts: 1})},
		"does not start":           {web: until(0, runs, system.Service{}), fails: true},
		"crashes every second":     {web: func(second int) system.Service { return system.Service{Running: true, Restarts: second} }, fails: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			before := &running{Record: workloads.Record{Daemons: asWorkloads(map[string]system.Service{"web": {Enabled: true}, "by-hand": {}})}}
			w := serviceWait{before: before, rebooted: true, within: time.Minute, since: time.Now()}
			var err error
			for second, final := 0, false; !final; second += 2 {
				now := map[string]system.Service{"web": tc.web(second), "by-hand": {}, "at-every-boot": {Failed: true, Enabled: true}}
				final, err = w.evaluate(workloads.Snapshot{All: asWorkloads(now)})
				time.Sleep(install.ServicesPause)
			}
			if tc.fails {
				require.EqualError(t, err, "services have failed since the install: web", name)
			} else {
				require.NoError(t, err, name)
			}
		})
	}
}

func asWorkloads(services map[string]system.Service) map[string]workloads.Workload {
	all := map[string]workloads.Workload{}
	for name, s := range services {
		s.Name = name
		all[name] = workloads.Workload{Service: s}
	}
	return all
}

// solid only waits for fragile to be configured. It is undone only if it needs fragile's new version.
func TestDependentPackageStaysUpgraded(t *testing.T) {
	for needs, version := range map[string]string{"fragile": "2.0", "fragile (= 2.0)": "1.0"} {
		b := patchBox(t)
		b.Offer(t, "fragile", "2.0", namedDeb(t, "fragile", "2.0", "exit 1"))
		b.Offer(t, "solid", "2.0", needing(t, "solid", "2.0", needs))
		r, set := patchSet(t)
		err := b.Install(t, r, set)
		require.Equal(t, "fragile 1.0 installed\nsolid "+version+" installed", b.Packages(t), err)
		require.Equal(t, version == "1.0", strings.Contains(err.Error(), "undone: fragile 2.0, solid 2.0"), err)
	}
}

// stopsWeb is an installer after which web.service is down.
type stopsWeb struct{ *Installer }

func (stopsWeb) Verify(context.Context, *install.Job) error { return servicesError{"web.service"} }

func TestHealthChecksJudgeAStoppedService(t *testing.T) {
	for check, want := range map[api.HealthCheck]api.ErrorClass{
		{Kind: api.CheckUnit, Target: "web"}:      api.ErrorHealth,
		{Kind: api.CheckCommand, Target: "false"}: api.ErrorHealth,
		{Kind: api.CheckCommand, Target: "true"}:  api.ErrorInstall,
	} {
		job := &install.Job{
			Progress: install.Progress{Stage: install.StageVerifying, New: enginetest.RecordFor(api.InstallPatches, "1", nil)},
			Log:      hclog.NewNullLogger(), Save: func(*install.Progress) error { return errPowerCut },
		}
		job.New.Install.Checks = []api.HealthCheck{check}
		if want == api.ErrorHealth {
			job.New.Install.CheckWithin = 1
		}
		e := newBox(t).Engine(t)
		e.Register(api.InstallPatches, stopsWeb{Register(e)})
		require.ErrorIs(t, e.Run(t.Context(), job), errPowerCut)
		require.Contains(t, job.Cause.Message, "web.service")
		require.Equal(t, want, job.Cause.Class, check)
	}
}
