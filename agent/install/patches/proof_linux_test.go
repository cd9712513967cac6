package patches

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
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

// shopBox is a patchBox with Debian 12 that can reboot. Its sets have the given checks, and are for the given releases.
type shopBox struct {
	box
	e        *install.Engine
	checks   []api.HealthCheck
	releases []string
	reboot   api.RebootPolicy

	forServices, noReboot bool
}

func newShopBox(t *testing.T) *shopBox {
	t.Helper()
	b := &shopBox{box: patchBox(t), reboot: api.RebootAlways}
	require.NoError(t, os.MkdirAll(b.Path("system/etc"), 0o700))
	b.Write(t, "system/etc/os-release", "ID=debian\nVERSION_ID=12\n")
	b.Write(t, "boot_id", "0")
	b.e = b.Engine(t)
	b.e.Host.Machine = packages.With(&system.System{Root: b.Path("system")}, b.e.Host.Machine.Manager())
	b.e.Host.RebootCommand = []string{"/bin/sh", "-c", "cd " + b.Dir + "; rm -f system/run/reboot-required; " + reboots}
	b.e.Host.DownWithin = time.Millisecond
	return b
}

// service gives the machine a systemd whose only service has these properties.
func (b *shopBox) service(t *testing.T, properties string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(b.Path("system/run/systemd/system"), 0o700))
	b.Write(t, "shop", "Id=shop.service\n"+strings.ReplaceAll(properties, " ", "\n")+"\n")
	require.NoError(t, os.WriteFile(b.Path("systemctl"), []byte("#!/bin/sh\ntest $2 != show || cat "+b.Path("shop")+"\n"), 0o700))
	t.Setenv("PATH", b.Dir+":"+os.Getenv("PATH"))
}

// shop returns that service as a soak sees it.
func (b *shopBox) shop(t *testing.T) []workloads.Workload {
	t.Helper()
	now, err := new(workloads.Record).Look(t.Context(), b.e.Host.Machine)
	require.NoError(t, err)
	return []workloads.Workload{now.All["shop.service"]}
}

// patch installs a set with version 2.0 of some packages.
func (b *shopBox) patch(t *testing.T, version string, names ...string) (*api.PatchResult, error) {
	t.Helper()
	set, err := api.ReadPatchSet(bytes.NewReader(installtest.PatchSet(t, nil)))
	require.NoError(t, err)
	set.Indexes[0].Releases = b.releases
	set.RebootForServices = b.forServices
	for _, name := range names {
		set.Packages = append(set.Packages, api.PatchPackage{Name: name, Arch: "all", Version: "2.0"})
	}
	payload, err := json.Marshal(set)
	require.NoError(t, err)
	r := enginetest.RecordFor(api.InstallPatches, version, payload)
	r.Install = &api.Install{Type: api.InstallPatches, Reboot: b.reboot, Checks: b.checks, CheckWithin: api.Duration(time.Second)}
	old, err := b.e.Store.Current(r.Name)
	require.NoError(t, err)
	job := &install.Job{
		Progress: install.Progress{New: r, Old: old}, Save: b.Save, Log: hclog.NewNullLogger(), SkipsEmpty: true, NoReboot: b.noReboot,
		Fill: func(w io.Writer) error { _, err := w.Write(payload); return err },
	}
	outcome := b.e.Run(t.Context(), job)
	result, err := Register(b.e).PatchResult(t.Context(), job.Progress)
	require.NoError(t, err)
	require.NoError(t, b.e.Store.Prune(r.Name))
	return result, outcome
}

func (b *shopBox) reboots() int {
	lines, _ := os.ReadFile(b.Path("reboots"))
	return len(lines)
}

func TestEmptyPlanRestartsOnlyIfOwedAndKeepsTheRollback(t *testing.T) {
	b := newShopBox(t)
	_, err := b.patch(t, "1", "solid")
	require.NoError(t, err)
	result, err := b.patch(t, "2", "absent", "solid")
	require.ErrorIs(t, err, ErrUnchanged)
	require.Equal(t, &api.PatchVersions{Had: api.PackageBits{0b10}}, result.Versions)
	require.True(t, *result.Tried)
	require.True(t, result.Skipped)
	require.Equal(t, 1, b.reboots())

	require.NoError(t, os.MkdirAll(b.Path("system/run"), 0o700))
	b.Write(t, "system/run/reboot-required", "")
	result, err = b.patch(t, "3", "solid")
	require.NoError(t, err)
	require.True(t, result.Skipped)
	require.Equal(t, 2, b.reboots())
	require.NoError(t, b.RollBack(t))
	require.Equal(t, allOld, b.Packages(t))
}

func TestReplacedCodeRestartsOnlyOnRequest(t *testing.T) {
	for name, c := range map[string]struct {
		service               string
		forServices, noReboot bool
		reboots               int
	}{
		"requested":      {service: "dbus", forServices: true, reboots: 1},
		"not requested":  {service: "dbus"},
		"not allowed":    {service: "dbus", forServices: true, noReboot: true},
		"only the agent": {service: "redflag-agent", forServices: true},
	} {
		t.Run(name, func(t *testing.T) {
			b := newShopBox(t)
			b.reboot = api.RebootIfNeeded
			b.forServices = c.forServices
			b.noReboot = c.noReboot
			require.NoError(t, os.MkdirAll(b.Path("system/proc/20"), 0o700))
			b.Write(t, "system/proc/20/maps", "7f00-7f01 r-xp 00000000 08:01 7 /usr/lib/libc.so.6 (deleted)\n")
			b.Write(t, "system/proc/20/cgroup", "0::/system.slice/"+c.service+".service\n")
			_, err := b.patch(t, "1", "solid")
			require.NoError(t, err)
			_, err = b.patch(t, "2", "solid")
			require.ErrorIs(t, err, ErrUnchanged, "a restart that has not helped is not repeated")
			require.Equal(t, c.reboots, b.reboots())
			require.Empty(t, Register(b.e).RefusedReboot())
		})
	}
}

func TestFailureAfterAnOwedRestartKeepsTheRollback(t *testing.T) {
	b := newShopBox(t)
	_, err := b.patch(t, "1", "solid")
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(b.Path("system/run"), 0o700))
	b.Write(t, "system/run/reboot-required", "")
	b.checks = []api.HealthCheck{{Kind: api.CheckCommand, Target: "test -e " + b.Path("system/run/reboot-required")}}
	for range 2 {
		_, err = b.patch(t, "2", "solid")
		require.Error(t, err)
		require.NotErrorIs(t, err, ErrUnchanged)
	}
	require.NoError(t, b.RollBack(t))
	require.Equal(t, allOld, b.Packages(t))
}

func TestRetryMakesUpForTheRestartThatAFailureLeftOut(t *testing.T) {
	b := newShopBox(t)
	b.Offer(t, "fragile", "2.0", namedDeb(t, "fragile", "2.0", "test -e "+b.Path("died")+" || { : >"+b.Path("died")+"; kill -9 $PPID; }"))
	_, err := b.patch(t, "1", "fragile")
	require.ErrorContains(t, err, "the packages that were upgraded stay")
	_, err = b.patch(t, "1", "fragile")
	require.NoError(t, err)
	require.Equal(t, 1, b.reboots())
}

func TestSetForAnotherReleaseChangesNothing(t *testing.T) {
	b := newShopBox(t)
	b.releases = []string{"debian 11"}
	result, err := b.patch(t, "1", "solid")
	require.ErrorIs(t, err, ErrUnchanged)
	require.Equal(t, allOld, b.Packages(t))
	require.False(t, *result.Tried)
	require.Empty(t, result.Kept)

	b.releases = []string{"debian 12"}
	b.Offer(t, "solid", "2.0", namedDeb(t, "solid", "2.0", "echo VERSION_ID=13 >>"+b.Path("system/etc/os-release")))
	result, err = b.patch(t, "2", "solid")
	require.NoError(t, err)
	require.True(t, *result.Tried, "a set may itself change the release")
}

func TestMachineWithABrokenServiceProvesNothing(t *testing.T) {
	b := newShopBox(t)
	b.service(t, "WantedBy=multi-user.target ActiveState=active")
	b.Offer(t, "fragile", "2.0", namedDeb(t, "fragile", "2.0", "echo ActiveState=failed >>"+b.Path("shop")))
	for range 2 {
		result, err := b.patch(t, "1", "fragile")
		require.ErrorContains(t, err, "services have failed since the install: shop.service")
		require.Equal(t, &api.PatchVersions{Changed: api.PackageBits{1}}, result.Versions)
		require.Equal(t, 1, b.reboots())
	}
	const unhealthy = "since patch set 1, shop.service is down"
	require.NoError(t, os.Remove(b.e.Store.Path("app", fileBreakage))) // as an agent of 1.0.0 leaves the machine
	result, err := b.patch(t, "2", "fragile", "solid")
	require.NoError(t, err)
	require.Equal(t, allNew, b.Packages(t))
	require.Equal(t, unhealthy, result.Unhealthy)
	require.False(t, *result.Tried)
	result, _ = b.patch(t, "3", "solid")
	require.Equal(t, unhealthy, result.Unhealthy)

	b.service(t, "ActiveState=failed")
	result, _ = b.patch(t, "4", "solid")
	require.True(t, *result.Tried, "the service is disabled")
}

func TestMachineWithABrokenCheckProvesNothing(t *testing.T) {
	b := newShopBox(t)
	broken := api.HealthCheck{Kind: api.CheckCommand, Target: "test ! -e " + b.Path("broken")}
	b.checks = []api.HealthCheck{broken, {Kind: api.CheckCommand, Target: "false"}}
	b.Offer(t, "fragile", "2.0", namedDeb(t, "fragile", "2.0", ": >"+b.Path("broken")))
	result, err := b.patch(t, "1", "fragile")
	enginetest.RequireRolledBack(t, err)
	require.Equal(t, &api.PatchVersions{Changed: api.PackageBits{1}}, result.Versions)
	require.Empty(t, result.Failed)

	b.checks = []api.HealthCheck{broken}
	result, err = b.patch(t, "2", "solid")
	require.NoError(t, err, "the check is not this set's fault")
	require.Contains(t, result.Unhealthy, "since patch set 1, a health check fails")

	require.NoError(t, os.Remove(b.Path("broken")))
	result, _ = b.patch(t, "3", "solid")
	require.True(t, *result.Tried, "the other check had never passed")
}

func TestFailedSoakCountsUntilTheServiceRecovers(t *testing.T) {
	b := newShopBox(t)
	_, err := b.patch(t, "1", "solid")
	require.NoError(t, err)
	set, err := b.e.Store.Current("app")
	require.NoError(t, err)
	b.service(t, "ActiveState=active NRestarts=4")
	require.NoError(t, Register(b.e).SoakFailed(t.Context(), set, b.shop(t)))
	require.EqualError(t, b.e.CheckInstalled(t.Context(), *set, hclog.NewNullLogger()), "shop.service keeps restarting")
	b.service(t, "ActiveState=active")
	require.NoError(t, b.e.CheckInstalled(t.Context(), *set, hclog.NewNullLogger()))
}

func TestLoopEndsAfterACalm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := breakage{Restarts: 4, At: time.Now()}
		time.Sleep(calmAfterInstall)
		require.True(t, h.keepsRestarting(5))
		time.Sleep(calmAfterInstall)
		require.False(t, h.keepsRestarting(5))
	})
}

func TestCurrentSetIsNotSkippedWhenItComesAgain(t *testing.T) {
	b := newShopBox(t)
	_, err := b.patch(t, "1", "solid")
	require.NoError(t, err)
	current, err := b.e.Store.Current("app")
	require.NoError(t, err)
	result, err := Register(b.e).PatchResult(t.Context(), install.Progress{New: *current})
	require.NoError(t, err)
	require.False(t, result.Skipped)
}

func TestRollbackSaysWhatIsStillBroken(t *testing.T) {
	b := newShopBox(t)
	_, err := b.patch(t, "1", "solid")
	require.NoError(t, err)
	set, err := b.e.Store.Current("app")
	require.NoError(t, err)
	b.service(t, "WantedBy=multi-user.target ActiveState=failed")
	require.NoError(t, Register(b.e).SoakFailed(t.Context(), set, b.shop(t)))
	before, err := b.e.Store.Previous("app")
	require.NoError(t, err)
	rollback := install.Progress{New: *before, Old: set, IsRollback: true}
	broken, err := Register(b.e).StillBroken(t.Context(), rollback)
	require.NoError(t, err)
	require.Equal(t, "since patch set 1, shop.service is down", broken)

	b.service(t, "WantedBy=multi-user.target ActiveState=active")
	broken, err = Register(b.e).StillBroken(t.Context(), rollback)
	require.NoError(t, err)
	require.Empty(t, broken)
}
