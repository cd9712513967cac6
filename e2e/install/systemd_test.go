//go:build linux

package install

import (
	"bytes"
	"debug/elf"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// TestAgentUpgradesItsOwnPackage rolls out the package that the agent came with. Its
// script has systemd restart the agent in the middle of the install.
func TestAgentUpgradesItsOwnPackage(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "systemctl", "dpkg-deb")
	bin := harness.Binary(t)
	r := harness.BootPrivateRoot(t, harness.AgentPackage(t, bin, "1.0"))
	before := r.Must("systemctl show --property=MainPID redflag-agent.service")
	r.Publish(harness.AgentPackage(t, bin, "2.0"), "redflag-package", "2.0", "--type", "deb", "--zstd", "0", "--deltas", "0")
	r.WantState("succeeded", r.RollOut("redflag-package", "2.0"))
	require.Equal(t, "2.0 install ok installed", r.Dpkg("redflag"))
	after := r.Must("systemctl show --property=MainPID redflag-agent.service")
	require.NotEqual(t, before, after, "the new version runs")
	require.False(t, strings.HasSuffix(after, "=0"), after)

	// A package whose agent does not poll.
	broken := filepath.Join(t.TempDir(), "redflag")
	require.NoError(t, os.WriteFile(broken, []byte("#!/bin/sh\necho broken >&2\nexit 1\n"), 0o755))
	r.Publish(harness.AgentPackage(t, broken, "3.0"), "redflag-package", "3.0", "--type", "deb", "--zstd", "0", "--deltas", "0")
	refused := r.RollOut("redflag-package", "3.0")
	r.WantState("failed", refused)
	require.Contains(t, refused.Failure.Message, "does not poll")
	require.Equal(t, "2.0 install ok installed", r.Dpkg("redflag"))

	if program, ok := i386Program(t); ok { // packages run programs of other architectures
		run := fmt.Sprintf("echo %s | base64 -d > /run/i386 && chmod +x /run/i386 && /run/i386", base64.StdEncoding.EncodeToString(program))
		r.Publish(r.Pack(harness.Deb{Name: "foreign", Version: "1.0", Postinst: run}), "foreign", "1.0", "--type", "deb")
		r.WantState("succeeded", r.RollOut("foreign", "1.0"))
	}

	// A package whose script waits for the restart of the agent.
	r.Publish(r.Pack(harness.Deb{Name: "waits", Version: "1.0", Postinst: "systemctl restart redflag-agent.service"}), "waits", "1.0", "--type", "deb")
	r.WantState("succeeded", r.RollOut("waits", "1.0"))
	require.Equal(t, "1.0 install ok installed", r.Dpkg("waits"))
}

// i386Program returns a program for i386 that exits with code 0. ok is false if this machine
// cannot run it.
func i386Program(t *testing.T) (program []byte, ok bool) {
	t.Helper()
	const base, headers = 0x08048000, 52 + 32
	code := []byte{0xb8, 1, 0, 0, 0, 0x31, 0xdb, 0xcd, 0x80} // exit(0)
	size := uint32(headers + len(code))
	var b bytes.Buffer
	for _, part := range []any{
		elf.Header32{
			Ident: [elf.EI_NIDENT]byte{0x7f, 'E', 'L', 'F', byte(elf.ELFCLASS32), byte(elf.ELFDATA2LSB), byte(elf.EV_CURRENT)},
			Type:  uint16(elf.ET_EXEC), Machine: uint16(elf.EM_386), Version: uint32(elf.EV_CURRENT), Entry: base + headers,
			Phoff: 52, Ehsize: 52, Phentsize: 32, Phnum: 1,
		},
		elf.Prog32{Type: uint32(elf.PT_LOAD), Vaddr: base, Paddr: base, Filesz: size, Memsz: size, Flags: uint32(elf.PF_R | elf.PF_X), Align: 0x1000},
		code,
	} {
		require.NoError(t, binary.Write(&b, binary.LittleEndian, part))
	}
	path := filepath.Join(t.TempDir(), "i386")
	require.NoError(t, os.WriteFile(path, b.Bytes(), 0o755))
	return b.Bytes(), exec.Command(path).Run() == nil
}
