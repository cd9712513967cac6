package patches

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/install"
	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
	"redflag/agent/packages"
	"redflag/api"
)

const (
	oldKernel = "6.1.0-9-amd64"
	newKernel = "6.1.0-40-amd64"
	newImage  = "linux-image-" + newKernel
)

// grubBox is a patchBox with testdata/grub.sh, whose patch set brings a kernel and breaks the old kernel's initramfs.
type grubBox struct {
	box
	e      *install.Engine
	script string
}

func newGrubBox(t *testing.T, initramfs string) grubBox {
	t.Helper()
	script, err := filepath.Abs("testdata/grub.sh")
	require.NoError(t, err)
	b := grubBox{box: patchBox(t)}
	b.script = "sh " + script + " " + b.Path("system") + " "
	for _, dir := range []string{"boot/grub", "proc/sys/kernel"} {
		require.NoError(t, os.MkdirAll(b.Path("system", dir), 0o700))
	}
	b.grub(t, "add "+oldKernel+" works")
	b.grub(t, "boot")
	b.Offer(t, "solid", "2.0", needing(t, "solid", "2.0", newImage))
	b.Offer(t, newImage, "2.0", installtest.DebNamed(t, newImage, "2.0", map[string]string{
		"DEBIAN/postinst": "#!/bin/sh\n" + b.script + "add " + newKernel + " " + initramfs + "\n" + b.script + "add " + oldKernel + " rebuilt-" + initramfs + "\n",
		"DEBIAN/postrm":   "#!/bin/sh\n" + b.script + "remove " + newKernel + "\n",
	}))
	b.e = b.Engine(t)
	b.e.Host.Machine = packages.With(&system.System{Root: b.Path("system")}, b.e.Host.Machine.Manager())
	b.e.Host.RebootCommand = []string{"sh", "-c", "test ! -e " + b.Path("inhibited") + " && " + b.script + "boot"}
	b.e.Host.DownWithin = time.Millisecond
	return b
}

func (b grubBox) grub(t *testing.T, command string) {
	t.Helper()
	out, err := exec.Command("sh", "-c", b.script+command).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

var errPowerCut = errors.New("power cut")

// at calls f when the engine first reaches a step.
func (b grubBox) at(step string, f func() error) {
	b.e.OnStep(func(name string) error {
		if name != step {
			return nil
		}
		b.e.OnStep(nil)
		return f()
	})
}

// run runs a job to its outcome, and boots the machine after errPowerCut.
func (b grubBox) run(t *testing.T, p install.Progress, set []byte) error {
	t.Helper()
	fill := func(w io.Writer) error { _, err := w.Write(set); return err }
	err := b.e.Run(t.Context(), &install.Job{Progress: p, Save: b.Save, Log: hclog.NewNullLogger(), Fill: fill})
	if !errors.Is(err, errPowerCut) {
		return err
	}
	b.grub(t, "boot")
	var journalled install.Progress
	require.NoError(t, json.Unmarshal([]byte(installtest.Read(t, b.Path("job.json"))), &journalled))
	return b.run(t, journalled, set)
}

func (b grubBox) patch(t *testing.T, checks ...api.HealthCheck) error {
	t.Helper()
	r, set := patchSet(t)
	r.Install.Reboot = api.RebootIfNeeded
	r.Install.Checks = checks
	r.Install.CheckWithin = 1
	return b.run(t, install.Progress{New: r}, set)
}

func (b grubBox) undo(t *testing.T) error {
	t.Helper()
	set, err := b.e.Store.Current("app")
	require.NoError(t, err)
	before, err := b.e.Store.Previous("app")
	require.NoError(t, err)
	return b.run(t, install.Progress{New: *before, Old: set, IsRollback: true}, nil)
}

// requireBoots compares the boots since the first, and then requires that another boot starts the kernel next.
func (b grubBox) requireBoots(t *testing.T, want, next string) {
	t.Helper()
	b.grub(t, "boot")
	boots := strings.NewReplacer(oldKernel, "old", newKernel, "new").Replace(installtest.Read(t, b.Path("boots")))
	require.Equal(t, strings.Split(want+","+next, ","), strings.Fields(boots)[1:])
}

func (b grubBox) requireReleased(t *testing.T) {
	t.Helper()
	require.NoDirExists(t, b.Path("system/boot/grub/redflag"))
	require.NoFileExists(t, b.Path("system/boot/grub/custom.cfg"))
}

func (b grubBox) requireAsBefore(t *testing.T) {
	t.Helper()
	require.Equal(t, allOld, strings.Replace(b.Packages(t), newImage+" 2.0 config-files\n", "", 1))
	b.requireReleased(t)
}

var failingCheck = api.HealthCheck{Kind: api.CheckCommand, Target: "false"}

func TestTrialOfAKernelThatPanics(t *testing.T) {
	for cut, boots := range map[string]string{
		"never":                          "new,old",
		"before rebooting is journalled": "old,new,old",
		"before failing is journalled":   "new,old,old",
	} {
		t.Run(cut, func(t *testing.T) {
			b := newGrubBox(t, "panic")
			b.at(cut, func() error { return errPowerCut })
			err := b.patch(t)
			enginetest.RequireRolledBack(t, err)
			require.Equal(t, api.ErrorBoot, install.ClassOf(err))
			require.ErrorContains(t, err, newKernel+" has failed its trial boot")
			b.requireAsBefore(t)
			b.requireBoots(t, boots, "old")
		})
	}
}

func TestTrialOfAGoodKernel(t *testing.T) {
	for cut, boots := range map[string]string{"rebooting journalled": "old,new", "checking journalled": "new,old,new", "before cleaning is journalled": "new,new"} {
		t.Run(cut, func(t *testing.T) {
			b := newGrubBox(t, "works")
			b.at(cut, func() error { return errPowerCut })
			require.NoError(t, b.patch(t))
			b.requireReleased(t)
			b.requireBoots(t, boots, "new")
		})
	}
}

func TestTrialIsRepeatedOnlyTwice(t *testing.T) {
	b := newGrubBox(t, "works")
	b.e.OnStep(func(name string) error {
		if name == "checking journalled" {
			return errPowerCut
		}
		return nil
	})
	b.e.Host.Polled = func(context.Context) error { return os.ErrDeadlineExceeded }
	enginetest.RequireRolledBack(t, b.patch(t))
	b.requireAsBefore(t)
	b.requireBoots(t, "new,old,new,old,new,old,old", "old") // offline, so it restarts with the old packages
}

func TestTrialThatCannotBeRepeatedFails(t *testing.T) {
	b := newGrubBox(t, "works")
	b.at("checking journalled", func() error {
		b.Write(t, "inhibited", "")
		b.at("before failing is journalled", func() error { return errPowerCut }) // the second trial must be cancelled by then
		return errPowerCut
	})
	enginetest.RequireRolledBack(t, b.patch(t))
	b.requireBoots(t, "new,old,old", "old")
}

func TestTrialWithAFailedCheck(t *testing.T) {
	b := newGrubBox(t, "works")
	b.at("revert_rebooting journalled", func() error {
		require.Equal(t, "fragile 1.0 installed\n"+newImage+" 2.0 installed\nsolid 1.0 installed", b.Packages(t))
		return nil
	})
	err := b.patch(t, failingCheck)
	enginetest.RequireRolledBack(t, err)
	require.ErrorContains(t, err, "with the kernel "+newKernel)
	b.requireAsBefore(t)
	b.requireBoots(t, "new,old", "old")
}

func TestIrreversibleSetKeepsItsPackagesAfterAFailedTrial(t *testing.T) {
	for initramfs, checks := range map[string][]api.HealthCheck{"panic": nil, "works": {failingCheck}} {
		b := newGrubBox(t, initramfs)
		r, set := patchSet(t)
		r.Install = &api.Install{Type: api.InstallPatches, Reboot: api.RebootIfNeeded, Checks: checks, CheckWithin: 1, Irreversible: true}
		err := b.run(t, install.Progress{New: r}, set)
		require.ErrorContains(t, err, install.PointOfNoReturn+"; it boots the previous kernel "+oldKernel)
		require.Equal(t, "fragile 2.0 installed\n"+newImage+" 2.0 installed\nsolid 2.0 installed", b.Packages(t))
		b.requireBoots(t, "new,old", "old")
	}
}

func TestTrialWithoutItsRestart(t *testing.T) {
	b := newGrubBox(t, "works")
	b.Write(t, "inhibited", "")
	require.NoError(t, b.patch(t))
	b.requireReleased(t)
}

func TestTrialKeepsTheRunningKernelIfTheReturnIsRefused(t *testing.T) {
	b := newGrubBox(t, "works")
	b.at("reverting journalled", func() error { return os.WriteFile(b.Path("inhibited"), nil, 0o600) })
	require.ErrorContains(t, b.patch(t, failingCheck), "reboot it to return to "+oldKernel)
	require.Contains(t, b.Packages(t), newImage+" 2.0 installed")
	b.requireBoots(t, "new", "old")

	const record = `"rejected":`
	require.Contains(t, installtest.Read(t, b.e.Store.Path("app", fileReboots)), record)
	require.NoError(t, os.Remove(b.Path("inhibited")))
	require.NoError(t, b.patch(t))
	require.NotContains(t, installtest.Read(t, b.e.Store.Path("app", fileReboots)), record, "the kernel has worked in the retry")
}

func TestTrialOfAKernelThatCannotBeRemoved(t *testing.T) {
	b := newGrubBox(t, "panic")
	b.at("reverting journalled", func() error {
		b.apt(t, "apt-mark", "hold", newImage)
		return nil
	})
	err := b.patch(t)
	require.NotErrorAs(t, err, new(*install.RolledBackError))
	require.ErrorContains(t, err, newImage+" of the patch set stays installed")

	later := installtest.PatchSet(t, map[string]string{"fragile": "2.0"})
	r := enginetest.RecordFor(api.InstallPatches, "2026.2", later)
	r.Install.Reboot = api.RebootAlways
	require.NoError(t, b.run(t, install.Progress{New: r}, later))
	b.requireBoots(t, "new,old,old", "old")
}

func TestTrialWithAnotherBootThanPlanned(t *testing.T) {
	for want, instead := range map[string]string{
		"has failed its trial": "sed -i s/=due/=spent/ boot/grub/redflag/env", // somebody chooses the old kernel after a hang
		"GRUB has not tried":   "true",
	} {
		b := newGrubBox(t, "works")
		b.e.Host.RebootCommand[2] = "cd " + b.Path("system") + "; echo 1 >>../boot_id; " + instead
		err := b.patch(t)
		enginetest.RequireRolledBack(t, err)
		require.ErrorContains(t, err, want)
		b.requireAsBefore(t)
	}
}

func TestTrialFailsWithAStoppedService(t *testing.T) {
	p := &Installer{host: &newGrubBox(t, "works").e.Host}
	for trial, want := range map[install.Trial]bool{{Previous: "5.10.0-1-amd64", New: oldKernel}: true, {Previous: oldKernel, New: oldKernel}: false, {}: false} {
		job := &install.Job{Progress: install.Progress{Trial: trial}}
		require.ErrorAs(t, p.failTrialIfServicesDown(job, servicesError{"docker.service"}), new(servicesError))
		require.Equal(t, want, needsFullRollback(job))
	}
}

func TestRollbackByCommandBootsTheOldKernelFirst(t *testing.T) {
	b := newGrubBox(t, "works")
	require.NoError(t, b.patch(t))
	b.Write(t, "inhibited", "")
	require.ErrorContains(t, b.undo(t), "reboot it to return to "+oldKernel)
	require.Contains(t, b.Packages(t), newImage+" 2.0 installed")

	require.NoError(t, os.Remove(b.Path("inhibited")))
	require.NoError(t, b.undo(t))
	b.requireAsBefore(t)
	b.requireBoots(t, "new,old", "old")
}

func TestRollbackByCommandWithoutAWritableBoot(t *testing.T) {
	b := newGrubBox(t, "works")
	require.NoError(t, b.patch(t))
	require.NoError(t, os.Symlink("nowhere", b.Path("system/boot/grub/redflag"))) // also stops root
	require.NoError(t, b.undo(t))
	b.requireBoots(t, "new,old", "old")
}

// waitingJob installs a set up to its restart, which has to wait.
func (b grubBox) waitingJob(t *testing.T, versions map[string]string) *install.Job {
	t.Helper()
	set := installtest.PatchSet(t, versions)
	r := enginetest.RecordFor(api.InstallPatches, "2026.1", set)
	r.Install.Reboot = api.RebootAlways
	r.Install.ContactWithin = 1
	job := &install.Job{
		Progress: install.Progress{New: r}, Save: b.Save, Log: hclog.NewNullLogger(),
		Fill:          func(w io.Writer) error { _, err := w.Write(set); return err },
		BeforeRestart: func(context.Context, bool) error { return os.ErrDeadlineExceeded },
		Confirm:       func(context.Context, bool) error { return nil },
	}
	require.ErrorIs(t, b.e.Run(t.Context(), job), os.ErrDeadlineExceeded)
	return job
}

func TestTrialIsOfTheKernelThatCameWhileTheRestartWaited(t *testing.T) {
	for _, name := range []string{"solid", "fragile"} { // only the first brings a kernel
		b := newGrubBox(t, "works")
		job := b.waitingJob(t, map[string]string{name: "2.0"})
		b.grub(t, "add 6.1.0-41-amd64 panic")
		enginetest.RequireRolledBack(t, b.run(t, job.Progress, nil))
		b.requireBoots(t, "6.1.0-41-amd64,old", "old")
	}
}

func TestConfirmedSetOutlastsALaterOutage(t *testing.T) {
	b := newGrubBox(t, "works")
	job := b.waitingJob(t, map[string]string{"fragile": "2.0"})
	job.BeforeRestart = func(context.Context, bool) error { return install.StayUpError("the rollout has ended") }
	job.Confirm = func(context.Context, bool) error { return api.Failf(api.ErrorHealth, "the ship has sailed") }
	require.NoError(t, b.e.Run(t.Context(), job))
}

func TestRollbackLeavesAKernelThatWasUpgradedInPlace(t *testing.T) {
	const image = "linux-image-" + oldKernel
	for _, refused := range []bool{false, true} {
		b := newGrubBox(t, "works")
		build := func(version string) []byte {
			return installtest.DebNamed(t, image, version, map[string]string{"version": "Linux #1 SMP Debian " + version + " (2026-01-01)"})
		}
		b.InstallByHand(t, build("1.0"))
		b.Offer(t, image, "2.0", build("2.0"))
		b.e.Host.RebootCommand[2] += " && cp " + b.Path("root/version") + " " + b.Path("system/proc")
		require.NoError(t, b.run(t, b.waitingJob(t, map[string]string{image: "2.0"}).Progress, nil))
		if refused {
			b.Write(t, "inhibited", "")
			require.ErrorContains(t, b.undo(t), "still runs the patch set's build")
		} else {
			require.NoError(t, b.undo(t))
			require.Equal(t, "1.0", b.e.Host.Machine.KernelBuild())
		}
	}
}

func TestBrokenDpkgIsNoSafetyNet(t *testing.T) {
	b := newGrubBox(t, "works")
	require.Empty(t, b.e.Host.Machine.NoSafetyNet(t.Context()))
	b.Dpkg(t, "--unpack", b.Path("pool", "fragile_2.0.deb"))
	b.e.Host.Machine = packages.With(b.e.Host.Machine.System, b.e.Host.Machine.Manager()) // its cache does not watch a private root
	require.Equal(t, []string{"dpkg has half-installed packages, which dpkg --audit lists"}, b.e.Host.Machine.NoSafetyNet(t.Context()))
}

func TestAgentThatMayNotRebootHasNoSafetyNet(t *testing.T) {
	m := newGrubBox(t, "works").e.Host.Machine
	require.Len(t, m.WithoutReboots(), 1)
	require.NoError(t, os.WriteFile(m.Path(".dockerenv"), nil, 0o644))
	require.Empty(t, m.WithoutReboots(), "a container has no kernel")
}
