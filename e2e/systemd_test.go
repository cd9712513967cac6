//go:build linux

package e2e

import (
	"bytes"
	"debug/elf"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/systemdtest"
	"redflag/packaging"
)

// agentPackage builds the package of the agent, with the units and scripts that the real
// one has.
func agentPackage(t *testing.T, bin, version string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "pkg")
	write := func(name string, content []byte, mode os.FileMode) {
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, content, mode))
	}
	control := "Package: redflag\nVersion: " + version + "\nArchitecture: all\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n"
	write("DEBIAN/control", []byte(control), 0o644)
	for script, source := range map[string]string{"postinst": "postinstall.sh", "prerm": "preremove.sh"} {
		content, err := os.ReadFile(filepath.Join("..", "packaging", source))
		require.NoError(t, err)
		write("DEBIAN/"+script, content, 0o755)
	}
	unit, err := packaging.Unit(packaging.AgentUnit, "/usr/bin/redflag")
	require.NoError(t, err)
	write("usr/lib/systemd/system/"+packaging.AgentUnit, []byte(unit), 0o644)
	drop, err := packaging.Unit(packaging.AgentSystem, "/usr/bin/redflag")
	require.NoError(t, err)
	write("usr/share/doc/redflag/"+packaging.AgentSystem, []byte(drop), 0o644)
	binary, err := os.ReadFile(bin)
	require.NoError(t, err)
	write("usr/bin/redflag", binary, 0o755)
	path := filepath.Join(t.TempDir(), "redflag_"+version+".deb")
	output, err := exec.Command("dpkg-deb", "-Zgzip", "-z1", "--root-owner-group", "--build", dir, path).CombinedOutput()
	require.NoError(t, err, string(output))
	return path
}

// bootPrivateRoot starts a private root whose first process is the real systemd, which runs the
// agent of a package. It skips the test on a machine where that cannot be had.
func bootPrivateRoot(t *testing.T, debPath string) *privateRoot {
	t.Helper()
	name := "booted" + strconv.Itoa(int(rootsMade.Add(1)))
	machine := systemdtest.Boot(t, systemdtest.Config{Name: name})
	r := &privateRoot{mesh: sharedNode(t), agent: name, holder: machine.Holder, root: machine.Root}
	r.installByHand(debPath)
	config := fmt.Sprintf("id: %s\nregion: eu\nnode: [%s]\ntoken: %s\nswarm-listen: 127.0.0.1:0\n", r.agent, r.first.runtime.Mesh, r.run("token", "create"))
	r.write("/etc/redflag/agent.yaml", config, 0o600)
	r.must(`install -D -m 644 /usr/share/doc/redflag/redflag-agent-system.conf /etc/systemd/system/redflag-agent.service.d/system.conf &&
systemctl daemon-reload && systemctl start redflag-agent`)
	r.eventually(r.agent+" is enrolled", func() bool {
		_, _, err := r.try("agents", "show", r.agent)
		return err == nil
	})
	return r
}

// TestAgentUpgradesItsOwnPackage rolls out the package that the agent came with. Its
// script has systemd restart the agent in the middle of the install.
func TestAgentUpgradesItsOwnPackage(t *testing.T) {
	t.Parallel()
	needTools(t, "systemctl", "dpkg-deb")
	bin, err := buildOnce()
	require.NoError(t, err)
	r := bootPrivateRoot(t, agentPackage(t, bin, "1.0"))
	before := r.must("systemctl show --property=MainPID redflag-agent.service")
	r.publish(agentPackage(t, bin, "2.0"), "redflag-package", "2.0", "--type", "deb")
	r.wantState("succeeded", r.rollOut("redflag-package", "2.0"))
	require.Equal(t, "2.0 install ok installed", r.dpkg("redflag"))
	after := r.must("systemctl show --property=MainPID redflag-agent.service")
	require.NotEqual(t, before, after, "the new version runs")
	require.False(t, strings.HasSuffix(after, "=0"), after)

	// A package whose agent does not poll.
	broken := filepath.Join(t.TempDir(), "redflag")
	require.NoError(t, os.WriteFile(broken, []byte("#!/bin/sh\necho broken >&2\nexit 1\n"), 0o755))
	r.publish(agentPackage(t, broken, "3.0"), "redflag-package", "3.0", "--type", "deb")
	refused := r.rollOut("redflag-package", "3.0")
	r.wantState("failed", refused)
	require.Contains(t, refused.Failure.Message, "does not poll")
	require.Equal(t, "2.0 install ok installed", r.dpkg("redflag"))

	if program, ok := i386Program(t); ok { // packages run programs of other architectures
		run := fmt.Sprintf("echo %s | base64 -d > /run/i386 && chmod +x /run/i386 && /run/i386", base64.StdEncoding.EncodeToString(program))
		r.publish(r.pack(deb{name: "foreign", version: "1.0", postinst: run}), "foreign", "1.0", "--type", "deb")
		r.wantState("succeeded", r.rollOut("foreign", "1.0"))
	}

	// A package whose script waits for the restart of the agent.
	r.publish(r.pack(deb{name: "waits", version: "1.0", postinst: "systemctl restart redflag-agent.service"}), "waits", "1.0", "--type", "deb")
	r.wantState("succeeded", r.rollOut("waits", "1.0"))
	require.Equal(t, "1.0 install ok installed", r.dpkg("waits"))
}

// i386Program returns a program for i386 that ends with success. ok is false if this machine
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
