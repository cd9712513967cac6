package qemutest

import (
	"bufio"
	"context"
	"os/exec"
	"strings"
	"sync"
	"time"
)

const program = "qemu-system-x86_64"

// options returns the hardware that all machines have. Their console is qemu's standard input and output.
func options(accelerator string) []string {
	return []string{"-accel", accelerator, "-m", "1536", "-nodefaults", "-display", "none", "-serial", "stdio", "-device", "virtio-rng-pci"}
}

var chosen struct {
	once        sync.Once
	accelerator string
}

// accelerator returns KVM if it works, and otherwise emulation.
func accelerator(image string) string {
	chosen.once.Do(func() {
		chosen.accelerator = "tcg"
		if bootsWithKVM(image) {
			chosen.accelerator = "kvm"
		}
	})
	return chosen.accelerator
}

// bootsWithKVM reports whether the disk gets as far as the greeting of systemd within seconds. Inside
// another virtual machine, /dev/kvm may open and then run nothing.
func bootsWithKVM(image string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	qemu := exec.CommandContext(ctx, program, append(options("kvm"), "-drive", "file=disk.raw,format=raw,if=virtio,snapshot=on")...)
	qemu.Dir = image
	console, err := qemu.StdoutPipe()
	if err != nil || qemu.Start() != nil {
		return false
	}
	defer func() { _, _ = qemu.Process.Kill(), qemu.Wait() }()
	for lines := bufio.NewScanner(console); lines.Scan(); {
		if strings.Contains(lines.Text(), "Welcome to") {
			return true
		}
	}
	return false
}
