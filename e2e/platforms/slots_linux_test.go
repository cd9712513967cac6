package platforms

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// slotDevice is a guest with two slots. RAUC, SWUpdate and U-Boot's tools are real, and a script
// stands in for the bootloader: see testdata/uboot.sh.
type slotDevice struct {
	*guest
	process   *harness.Proc
	extension string
	flags     []string // flags for redflag publish
}

func newSlotDevice(t *testing.T, kind, extension string, flags ...string) *slotDevice {
	t.Helper()
	platformTest(t)
	d := &slotDevice{guest: newGuest(t), extension: extension, flags: append([]string{"--type", kind}, flags...)}
	d.write("/uboot.sh", string(harness.Must(os.ReadFile("testdata/uboot.sh"))))
	d.write("/device.sh", string(harness.Must(os.ReadFile("testdata/"+kind+".sh"))))
	d.shell("sh /device.sh setup; sh /device.sh boot; echo boot >/device/boots")
	d.Host = d.guest
	// RAUC reads bundles from the root file system, and from other file systems only if it sees their disk.
	d.process = d.Agent("a1", "eu", d.First, "--data-dir", "/data", "--reboot-command", "touch /run/reboot", "--boot-id-file", "/device/boots")
	t.Cleanup(d.powerOff)
	d.AwaitAgent("")
	return d
}

func (d *slotDevice) powerCycle() {
	d.T.Helper()
	d.powerOff()
	<-d.process.Done
	d.powerOn()
	d.shell("sh /device.sh boot; echo boot >>/device/boots")
	d.process.Start()
}

// reboots restarts the device when a command asks for it, and returns the command's ID.
func (d *slotDevice) reboots(id string) string {
	d.T.Helper()
	d.awaitRebootRequest("/run/reboot", id)
	d.powerCycle()
	return id
}

func (d *slotDevice) pack(system string) string {
	d.T.Helper()
	d.shell(`sh /device.sh pack "$@"`, system, d.Path(system+d.extension))
	return d.Path(system + d.extension)
}

func (d *slotDevice) ship(file, version string, flags ...string) string {
	d.T.Helper()
	return d.shipToAgent(file, "system", version, append(flags, d.flags...)...)
}

// runs requires that the given slot has booted the given system, and is confirmed.
func (d *slotDevice) runs(slot, system string) {
	d.T.Helper()
	require.Equal(d.T, slot+"\n"+system, d.shell("readlink /device/running; head -n 1 /device/running"))
	d.shell("fw_printenv; sh /device.sh confirmed")
}

// updatesAndFallsBack takes the device through all outcomes of an update.
func (d *slotDevice) updatesAndFallsBack() {
	d.endsAs(api.StateSucceeded, d.reboots(d.ship(d.pack("one"), "1", "--check", "command:grep -q ^one /device/running")))
	d.runs("B", "one")

	id := d.reboots(d.ship(d.pack("unhealthy"), "2", failingCheck...))
	require.Equal(d.T, "unhealthy", d.shell("head -n 1 /device/running"))
	require.Contains(d.T, d.endsAs(api.StateRolledBack, d.reboots(id)), "health checks")
	d.runs("B", "one")

	require.Contains(d.T, d.endsAs(api.StateRolledBack, d.reboots(d.ship(d.pack("panic"), "3"))), "the bootloader has fallen back")
	d.runs("B", "one")

	damaged := d.pack("damaged")
	require.NoError(d.T, os.Truncate(damaged, 6000))
	d.endsAs(api.StateRolledBack, d.ship(damaged, "4"))
	d.runs("B", "one")

	d.endsAs(api.StateSucceeded, d.reboots(d.ship(d.pack("five"), "5")))
	d.runs("A", "five")
	d.endsAs(api.StateSucceeded, d.reboots(d.sendToAgent("system", "--kind", "rollback")))
	d.runs("B", "one")
}

func TestPlatformRAUC(t *testing.T) {
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		tier.Missing(t, "RAUC needs loop devices")
	}
	d := newSlotDevice(t, "rauc", ".raucb")
	d.staysThroughReboots("A", "factory")
	d.updatesAndFallsBack()

	t.Log("a watchdog restarts a new system during its checks")
	id := d.reboots(d.ship(d.pack("hangs"), "6", "--check", "command:echo round >>/run/checks; grep -q ^one /device/running"))
	for range bootAttempts {
		d.Eventually("the checks are repeated", func() bool { return strings.Count(d.read("/run/checks"), "round") > 1 })
		d.powerCycle()
	}
	require.Contains(t, d.endsAs(api.StateRolledBack, id), "the bootloader has fallen back")

	d.First.Kill()
	d.staysThroughReboots("B", "one")
}

// TestPlatformRAUCUnderAnotherUpdater sets no-mark-good, so that each boot uses up an attempt.
func TestPlatformRAUCUnderAnotherUpdater(t *testing.T) {
	tier.Release(t, "restarts a device until its slot has no attempts")
	d := newSlotDevice(t, "rauc", ".raucb")
	const marked = "booted slot marked good"
	d.AwaitLog("a1", marked)
	d.process.Args = append(d.process.Args, "--no-mark-good")
	for left := bootAttempts - 1; left >= 0; left-- {
		d.powerCycle()
		d.Eventually("RAUC answers", func() bool { _, err := d.attempt("rauc", "status"); return err == nil })
		d.Publish(strconv.Itoa(bootAttempts-left), []byte("app"))
		d.RollOut("--version", strconv.Itoa(bootAttempts-left), "--to", "all") // takes longer than a mark would
		require.Equal(t, strconv.Itoa(left), d.shell("fw_printenv -n BOOT_A_LEFT"))
	}
	require.Equal(t, 1, strings.Count(d.Log("a1"), marked))
}

// bootAttempts is how often the bootloader starts a slot that nobody marks as good.
const bootAttempts = 3

// staysThroughReboots restarts a RAUC device more often than its slot has attempts.
func (d *slotDevice) staysThroughReboots(slot, system string) {
	d.T.Helper()
	confirmed := func() bool { _, err := d.attempt("sh", "/device.sh", "confirmed"); return err == nil }
	d.Eventually("the slot has all its attempts", confirmed)
	for range bootAttempts + 1 {
		d.powerCycle()
		d.Eventually("the slot has its attempt back", confirmed)
	}
	d.runs(slot, system)
}

var swupdateSlots = []string{"--slot", "stable,copyA:root=PARTLABEL=A", "--slot", "stable,copyB:root=PARTLABEL=B"}

func TestPlatformSWUpdate(t *testing.T) {
	d := newSlotDevice(t, "swupdate", ".swu", swupdateSlots...)
	d.updatesAndFallsBack()

	d.write("/device/daemon", "")
	d.powerCycle()
	d.endsAs(api.StateSucceeded, d.reboots(d.shipToAgent(d.pack("six"), "system", "6", "--type", "swupdate")))
	d.runs("A", "six")
}

// TestPlatformRestart covers the time between the writing of a slot and its confirmation.
func TestPlatformRestart(t *testing.T) {
	d := newSlotDevice(t, "swupdate", ".swu", swupdateSlots...)
	// SWUpdate runs this after it has switched the slots.
	hold := []string{"--args", "-p " + d.write("/hold", "#!/bin/sh\ntouch /run/written\nwhile [ -e /run/written ]; do sleep 0.1; done\n")}
	written := func() bool { _, err := os.Stat(d.file("/run/written")); return err == nil }

	id := d.ship(d.pack("one"), "1", hold...)
	d.Eventually("the slot is written", written)
	d.powerCycle()
	d.endsAs(api.StateSucceeded, id)
	d.runs("B", "one")
	require.Equal(t, "factory", d.shell("head -n 1 /device/A"), "a power cut does not cost the old system")

	d.Run(slices.Concat([]string{"publish", d.pack("two"), "--name", "system", "--version", "2"}, hold, d.flags)...)
	id = d.sendToAgent("system", "--version", "2", "--window", "daily 00:00-24:00 Europe/Oslo")
	d.Eventually("the slot is written", written)
	d.shell("grep -q Europe/Oslo /data/journal.db") // the agent knows the window of the rollout too
	closed := strings.ToLower(time.Now().UTC().AddDate(0, 0, 3).Format("Mon")) + " 01:00-02:00"
	d.Run("settings", "set", "maintenance.windows="+closed)
	d.Eventually("the agent knows its window", func() bool {
		_, err := d.attempt("sh", "-c", "grep -q 01:00-02:00 /data/last-poll.json")
		return err == nil
	})
	d.shell("rm /run/written")
	d.Eventually("the restart waits", func() bool { return strings.Contains(d.Run("commands", id), "window of the agent is closed") })
	require.NoFileExists(t, d.file("/run/reboot"))
	d.Run("settings", "set", "maintenance.windows=daily 00:00-24:00")
	d.endsAs(api.StateSucceeded, d.reboots(id))
	d.runs("A", "two")
}
