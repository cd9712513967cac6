//go:build linux && amd64

package patching

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

const (
	shimFile = "usr/lib/shim/shimx64.efi.signed"
	grubFile = "usr/lib/grub/x86_64-efi-signed/grubx64.efi.signed"
)

// firmware is a UEFI with Secure Boot in qemu, which keeps its variables from boot to boot.
type firmware struct{ dir string }

func newFirmware(t *testing.T) firmware {
	t.Helper()
	tier.Programs(t, "qemu-system-x86_64", "apt-get")
	f := firmware{t.TempDir()}
	fetch := exec.CommandContext(t.Context(), "sh", harness.Must(filepath.Abs("testdata/loaders.sh")))
	fetch.Dir = f.dir
	out, err := fetch.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return f
}

func (f firmware) read(elem ...string) string {
	return string(harness.Must(os.ReadFile(filepath.Join(f.dir, filepath.Join(elem...)))))
}

// starts boots with these programs on the EFI partition, and reports whether GRUB runs.
func (f firmware) starts(t *testing.T, shim, grub string) bool {
	t.Helper()
	const menu, ovmf = "echo GRUB-RUNS\nhalt\n", "firmware/usr/share/OVMF/"
	partition := t.TempDir()
	for name, content := range map[string]string{"BOOT/BOOTX64.EFI": shim, "BOOT/grubx64.efi": grub, "BOOT/grub.cfg": menu, "debian/grub.cfg": menu} {
		path := filepath.Join(partition, "EFI", name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	qemu := exec.CommandContext(ctx, "qemu-system-x86_64", "-machine", "q35,smm=on", "-m", "256", "-nic", "none",
		"-display", "none", "-vga", "none", "-serial", "stdio", "-global", "driver=cfi.pflash01,property=secure,value=on",
		"-drive", "if=pflash,format=raw,readonly=on,file="+ovmf+"OVMF_CODE_4M.ms.fd",
		"-drive", "if=pflash,format=raw,file="+ovmf+"OVMF_VARS_4M.ms.fd",
		"-drive", "if=virtio,format=raw,readonly=on,file=fat:"+partition)
	qemu.Dir = f.dir
	console := bufio.NewScanner(harness.Must(qemu.StdoutPipe()))
	console.Split(bufio.ScanWords)
	require.NoError(t, qemu.Start())
	defer func() {
		cancel()
		_ = qemu.Wait() // it is killed
	}()
	for console.Scan() {
		if runs := strings.Contains(console.Text(), "GRUB-RUNS"); runs || strings.Contains(console.Text(), "Violation") {
			return runs
		}
	}
	require.Fail(t, "the firmware has neither started nor refused GRUB")
	return false
}

// TestRollbackUnderSecureBoot has real firmware and signed programs, in packages without scripts.
func TestRollbackUnderSecureBoot(t *testing.T) {
	tier.Release(t, "fetches Debian's boot loaders, and boots them in qemu")
	t.Parallel()
	f := newFirmware(t)
	r := harness.NewPrivateRoot(t, "--allow-reboot", "--reboot-command", "/root/reboot", "--boot-id-file", "/root/boots")
	r.Write("/root/boots", "0\n", 0o644)
	r.Write("/root/reboot", "#!/bin/sh\necho 1 >>/root/boots\nkill $(cat /run/agent.pid)\n", 0o755)
	s := harness.NewPatchSource(t, r)
	release := func(version, grub string) {
		s.Release(version, harness.Deb{Name: "shop"},
			harness.Deb{Name: "shim-signed", Files: map[string]string{shimFile: f.read("shim", shimFile)}},
			harness.Deb{Name: "grub-efi-amd64-signed", Files: map[string]string{grubFile: f.read(grub, grubFile)}})
	}
	machineStarts := func() bool {
		return f.starts(t, string(harness.Must(os.ReadFile(r.Path("/"+shimFile)))), string(harness.Must(os.ReadFile(r.Path("/"+grubFile)))))
	}
	release("1.0", "revoked")
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install shop shim-signed grub-efi-amd64-signed")
	release("2.0", "grub")
	r.Must("apt-get -q update")
	r.Scan()

	set := newSet()
	require.Contains(t, r.Approve(set, "--to", "agent:"+r.Agent, "--reboot", "always"), "shim-signed 1.0: after a reboot the firmware may refuse")
	r.Succeeds("patches", set)
	require.True(t, machineStarts(), "with the set")

	back := r.RollBack("patches")
	r.WantState("succeeded", back)
	require.Contains(t, back.Log.Stdout, "not rolled back, because the firmware may refuse")
	require.Equal(t, "1.0 install ok installed", r.Dpkg("shop"))
	require.True(t, machineStarts(), "after the rollback")
	require.False(t, f.starts(t, f.read("shim", shimFile), f.read("revoked", grubFile)), "the firmware refuses the previous GRUB")
}
