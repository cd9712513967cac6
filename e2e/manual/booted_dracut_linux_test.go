package manual

import (
	"path/filepath"
	"time"

	"github.com/stretchr/testify/require"
)

// dracutImage is the folder that qemutest/dracut.sh has filled.
var dracutImage = bootedImage + "-dracut"

// returnsFromDracut sends a kernel whose initramfs lacks the driver of the disk. Nobody touches the machine.
func returnsFromDracut(r *reader) {
	f := newTrials(r, r.bootedFrom(dracutImage, "till-1"), dracutImage)
	f.requireSafetyNets()
	f.send("no-root", "")
	f.canary.vm.AwaitConsole("Loading Linux " + f.newKernel)
	began := time.Now()
	f.canary.vm.AwaitConsole("Loading Linux " + f.oldKernel)
	r.t.Logf("the trial has ended after %s", time.Since(began).Round(time.Second))
	require.Greater(r.t, time.Since(began), 3*time.Minute, "dracut has waited for the disk, and no panic has ended the trial")
	f.requireRolledBack("the kernel " + f.newKernel + " has failed its trial boot")
	require.Equal(r.t, 2, f.canary.vm.Boots(), "one restart for the update, and one to return")
}

// staysUpWithAnEncryptedRoot sends a kernel to a machine that would wait for its passphrase after a reboot.
func staysUpWithAnEncryptedRoot(r *reader) {
	f := newTrials(r, r.bootedFrom(filepath.Join(dracutImage, "encrypted"), "till-1"), dracutImage)
	const state = "cat /proc/sys/kernel/random/boot_id; " + bootState
	before := f.canary.run(state)
	f.send("good", "")
	result := f.you.await("redflag commands --rollout "+f.rollout, "till-1 .*(succeeded|failed|rolled.back|kept.back)")
	require.Regexp(r.t, "till-1 .*succeeded", result)

	const why = "the reboot is deferred, because .*asks for a passphrase"
	f.you.await("redflag agents show till-1", why)
	f.you.await("redflag events", "asks for a passphrase")
	f.canary.run("test -s /boot/vmlinuz-" + f.newKernel)
	require.Equal(r.t, "2", f.canary.version("board"))
	require.Equal(r.t, before, f.canary.run(state))
	require.Zero(r.t, f.canary.vm.Boots())
}
