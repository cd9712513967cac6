package patches

import (
	"bytes"
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
	"redflag/api"
)

const (
	oldInitramfs = "system/boot/initrd.img-" + oldKernel
	newInitramfs = "system/boot/initrd.img-" + newKernel
)

// losing makes a file vanish during the install, without an error.
func (b grubBox) losing(t *testing.T, file string) {
	t.Helper()
	b.Offer(t, "solid", "2.0", installtest.DebNamed(t, "solid", "2.0", map[string]string{
		"DEBIAN/control":  "Package: solid\nVersion: 2.0\nArchitecture: all\nMaintainer: m\nDescription: d\nDepends: " + newImage + "\n",
		"DEBIAN/postinst": "#!/bin/sh\nrm " + b.Path(file) + "\n",
	}))
}

// closedSet returns a set that allows version 2.0 of some packages, and no other new package.
func closedSet(t *testing.T, names ...string) (versions.Record, []byte) {
	t.Helper()
	set, err := api.ReadPatchSet(bytes.NewReader(installtest.PatchSet(t, nil)))
	require.NoError(t, err)
	set.Closed = true
	for _, name := range names {
		set.Packages = append(set.Packages, api.PatchPackage{Name: name, Arch: "all", Version: "2.0"})
	}
	payload, err := json.Marshal(set)
	require.NoError(t, err)
	return enginetest.RecordFor(api.InstallPatches, "2026.1", payload), payload
}

// blamed returns the packages that the last job reports as failed.
func (b grubBox) blamed(t *testing.T) string {
	t.Helper()
	var done install.Progress
	require.NoError(t, json.Unmarshal([]byte(installtest.Read(t, b.Path("job.json"))), &done))
	result, err := Register(b.e).PatchResult(t.Context(), done)
	require.NoError(t, err)
	return listNames(result.Failed)
}

func TestKernelWithoutInitramfsIsRolledBack(t *testing.T) {
	for _, reboot := range []api.RebootPolicy{api.RebootIfNeeded, api.RebootNever} {
		b := newGrubBox(t, "works")
		b.losing(t, newInitramfs)
		r, set := closedSet(t, "fragile", "solid", newImage)
		r.Install.Reboot = reboot
		err := b.run(t, install.Progress{New: r}, set)
		enginetest.RequireRolledBack(t, err)
		require.Equal(t, api.ErrorBoot, install.ClassOf(err))
		require.ErrorContains(t, err, newKernel+" cannot boot: its initramfs is missing")
		b.requireAsBefore(t)
		require.Equal(t, newImage, b.blamed(t))
		require.Equal(t, []string{oldKernel}, strings.Fields(installtest.Read(t, b.Path("boots"))))
	}
}

func TestInitramfsThatIsLostWhileTheRebootWaits(t *testing.T) {
	b := newGrubBox(t, "works")
	job := b.waitingJob(t, map[string]string{"fragile": "2.0"})
	b.Write(t, oldInitramfs, "")
	require.ErrorContains(t, b.run(t, job.Progress, nil), oldKernel+" cannot boot: its initramfs is empty")
	require.Equal(t, []string{oldKernel}, strings.Fields(installtest.Read(t, b.Path("boots"))))
}

func TestNoSetRebootsIntoAKernelThatWasDamagedEarlier(t *testing.T) {
	b := newGrubBox(t, "works")
	b.grub(t, "add "+newKernel+" works")
	b.Write(t, newInitramfs, "")
	set := installtest.PatchSet(t, map[string]string{"fragile": "2.0"})
	r := enginetest.RecordFor(api.InstallPatches, "2026.1", set)
	r.Install.Reboot = api.RebootIfNeeded
	for range 2 {
		require.ErrorContains(t, b.run(t, install.Progress{New: r}, set), "has not rebooted")
		require.Contains(t, b.Packages(t), "fragile 2.0", "the set is not the cause")
	}
	b.Write(t, newInitramfs, "works")
	require.NoError(t, b.run(t, install.Progress{New: r}, set))
	b.requireBoots(t, "new", "new")
}

func TestRollbackDoesNotRebootIntoADamagedKernel(t *testing.T) {
	b := newGrubBox(t, "works")
	require.NoError(t, b.patch(t))
	b.Write(t, oldInitramfs, "")
	require.ErrorContains(t, b.undo(t), "stays, because the kernel "+oldKernel+" cannot boot")
	require.Contains(t, b.Packages(t), newImage+" 2.0 installed\nsolid 1.0")
	b.requireBoots(t, "new", "new")
}

func TestAutomaticRollbackChecksItsReboot(t *testing.T) {
	b := newGrubBox(t, "works")
	b.at("revert_rebooting journalled", func() error { return os.Remove(b.Path("system/boot/grub/redflag/initrd.img-" + oldKernel)) })
	require.ErrorContains(t, b.patch(t, failingCheck), oldKernel+" cannot boot: its initramfs is missing")
	b.requireBoots(t, "new", "new")
}

func TestFailedInstallLeavesNoDamagedKernel(t *testing.T) {
	b := newGrubBox(t, "works")
	b.losing(t, newInitramfs)
	b.Offer(t, "fragile", "2.0", namedDeb(t, "fragile", "2.0", "exit 1"))
	err := b.patch(t)
	enginetest.RequireRolledBack(t, err)
	require.ErrorContains(t, err, newKernel+" cannot boot")
	b.requireAsBefore(t)
}
