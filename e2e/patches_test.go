//go:build linux

package e2e

import (
	"context"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// sh types commands of an operator into a shell.
func (m *mesh) sh(script string) string {
	m.t.Helper()
	bin := m.path("bin")
	require.NoError(m.t, os.MkdirAll(bin, 0o700))
	if err := os.Symlink(m.bin, filepath.Join(bin, "redflag")); err != nil {
		require.ErrorIs(m.t, err, fs.ErrExist)
	}
	ctx, cancel := context.WithTimeout(m.t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-euc", script)
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"),
		"REDFLAG_CREDENTIAL="+m.path("n1", "operator.json"), "REDFLAG_KEYS="+m.path("keys"), "REDFLAG_PLAIN_KEYS=true")
	out, err := cmd.CombinedOutput()
	require.NoError(m.t, err, "%s\n%s", script, out)
	return string(out)
}

// TestPatchSetWithABrokenPackage halts the rollout at the canary. That has a working package
// manager afterwards, and the other machine has changed nothing.
func TestPatchSetWithABrokenPackage(t *testing.T) {
	t.Parallel()
	canary, rest := newPrivateRoot(t), newPrivateRoot(t)
	s := newPatchSource(t, canary)
	s.release("1.0", deb{name: "fragile"}, deb{name: "solid"})
	for _, r := range []*privateRoot{canary, rest} {
		s.use(r)
		r.must("apt-get -q update && apt-get -qy install fragile solid")
	}
	// Both versions are on offer, as with a distribution's main and security archives.
	s.release("2.0", deb{name: "fragile", postinst: "echo no good; exit 1"}, deb{name: "solid"})
	for _, r := range []*privateRoot{canary, rest} {
		r.must("apt-get -q update")
		r.scan()
	}
	s.approve("2026.10", "--to", "agent:"+canary.agent, "--to", "agent:"+rest.agent)
	var made rollout
	canary.runJSON(&made, "rollout", "create", "2026.10", "--to", "agent:"+canary.agent, "--to", "agent:"+rest.agent, "--wave", "1", "--max-failure-ratio", "10", "--no-retry")
	canary.eventually("the rollout halts", func() bool {
		canary.runJSON(&made, "rollout", "show", made.ID)
		return made.State == "halted"
	})
	first, second := canary, rest
	if rest.dpkg("solid") != "1.0 install ok installed" { // the wave takes either of them
		first, second = rest, canary
	}
	got := first.command(made, first.agent)
	require.Equal(t, "failed", got.State)
	require.Contains(t, got.Failure.Message, "no good")
	require.Equal(t, "1.0 install ok installed", first.dpkg("fragile"), "%+v", got.Failure)
	require.Equal(t, "2.0 install ok installed", first.dpkg("solid"))
	require.Empty(t, first.must("dpkg --audit"))
	require.Equal(t, "1.0 install ok installed", second.dpkg("fragile"))
	require.Equal(t, "1.0 install ok installed", second.dpkg("solid"))
}

// TestPatchSetThatBreaksAService installs a set twice, as a retry does. A service that has not
// worked since the first install fails the second one too, until the service works again.
func TestPatchSetThatBreaksAService(t *testing.T) {
	t.Parallel()
	r := newPrivateRoot(t)
	s := newPatchSource(t, r)
	s.release("1.0", deb{name: "web"})
	s.use(r)
	r.must("apt-get -q update && apt-get -qy install web")
	s.release("2.0", deb{name: "web", postinst: "touch /root/broken"})
	r.must("apt-get -q update")
	r.scan()
	s.approve("2026.11", "--to", "agent:"+r.agent)
	r.write("/usr/local/sbin/systemctl", "#!/bin/sh\ntest ! -e /root/broken || echo web.service loaded failed failed\n", 0o755)
	r.must("mkdir -p /run/systemd/system")
	for range 2 {
		got := r.rollOut("patches", "2026.11")
		require.Equal(t, "failed", got.State)
		require.Contains(t, got.Failure.Message, "services have failed since the install: web.service")
		require.Equal(t, "2.0 install ok installed", r.dpkg("web"))
	}
	r.must("rm /root/broken")
	r.wantState("succeeded", r.rollOut("patches", "2026.11"))
	r.rollBackPatches()
	require.Equal(t, "1.0 install ok installed", r.dpkg("web"))
}

// TestPatchSetNeedsBothSignatures approves packages that the machine's own keys do not sign,
// and installs an older set after a newer one.
func TestPatchSetNeedsBothSignatures(t *testing.T) {
	t.Parallel()
	r := newPrivateRoot(t)
	s := newPatchSource(t, r)
	s.release("1.0", deb{name: "safe"})
	s.use(r)
	r.must("apt-get -q update && apt-get -qy install safe")
	s.release("2.0", deb{name: "safe"})
	r.must("apt-get -q update")
	r.scan()
	s.approve("2026.5", "--to", "agent:"+r.agent, "--rehearse-within", "0s")
	s.release("2.1", deb{name: "safe"})
	r.must("apt-get -q update")
	r.scan()
	s.approve("2026.8", "--to", "agent:"+r.agent, "--rehearse-within", "0s")
	s.newKey()
	s.index()
	s.approve("2026.9", "--to", "agent:"+r.agent)
	got := r.rollOut("patches", "2026.9")
	require.Equal(t, "failed", got.State)
	require.Contains(t, got.Failure.Message, "signatures")
	require.EqualValues(t, "verify", got.Failure.Class, "another try would not help")
	require.Equal(t, "1.0 install ok installed", r.dpkg("safe"))

	r.wantState("succeeded", r.rollOut("patches", "2026.8"))
	require.Equal(t, "2.1 install ok installed", r.dpkg("safe"))
	r.wantState("succeeded", r.rollOut("patches", "2026.5")) // sets have no order, and its package is there in a newer version
	require.Equal(t, "2.1 install ok installed", r.dpkg("safe"))
}

// TestPatchSetRollback fetches a patch set ahead, installs it, and returns to the versions before.
func TestPatchSetRollback(t *testing.T) {
	t.Parallel()
	r := newPrivateRoot(t)
	s := newPatchSource(t, r)
	s.release("1.0", deb{name: "tool"})
	s.use(r)
	r.must("apt-get -q update && apt-get -qy install tool")
	s.release("2.0", deb{name: "tool"})
	r.must("apt-get -q update")
	r.scan()
	s.approve("2026.7", "--to", "agent:"+r.agent)
	var ahead rollout
	r.runJSON(&ahead, "patches", "prefetch", "2026.7", "--to", "agent:"+r.agent, "--no-retry")
	r.eventually("the packages are fetched ahead", func() bool {
		r.runJSON(&ahead, "rollout", "show", ahead.ID)
		return ahead.State == "done"
	})
	r.wantState("succeeded", r.command(ahead, r.agent))
	require.Equal(t, "1.0 install ok installed", r.dpkg("tool"))
	sum, err := exec.Command("sha256sum", s.pool("tool", "2.0")).Output()
	require.NoError(t, err)
	require.NotEmpty(t, r.must("find /var/lib/redflag-agent/mirror -name '"+string(sum[:64])+"*'"))
	r.wantState("succeeded", r.rollOut("patches", "2026.7"))
	require.Equal(t, "2.0 install ok installed", r.dpkg("tool"))
	r.rollBackPatches()
	require.Equal(t, "1.0 install ok installed", r.dpkg("tool"))
}

// rollBackPatches returns the machine to the versions before its patch set.
func (r *privateRoot) rollBackPatches() {
	r.t.Helper()
	var made rollout
	r.runJSON(&made, "rollout", "create", "patches", "--rollback", "--to", "agent:"+r.agent, "--no-retry")
	r.eventually("the rollback ends", func() bool {
		r.runJSON(&made, "rollout", "show", made.ID)
		return made.State == "done"
	})
	r.wantState("succeeded", r.command(made, r.agent))
}

// patchSource is a package source whose packages a private root can install.
type patchSource struct {
	*aptSource
	ln   net.Listener
	root *privateRoot // for commands of the operator
}

func newPatchSource(t *testing.T, r *privateRoot) patchSource {
	t.Helper()
	ln, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := patchSource{newAptSource(t, ln), ln, r}
	r.allow(s.host)
	return s
}

// release adds a version of packages to the source.
func (s patchSource) release(version string, packages ...deb) {
	s.t.Helper()
	for _, d := range packages {
		d.version = version
		b, err := os.ReadFile(s.root.pack(d))
		require.NoError(s.t, err)
		require.NoError(s.t, os.WriteFile(s.pool(d.name+d.arch, version), b, 0o644))
	}
	s.index()
}

// use makes the source the only one of a machine.
func (s patchSource) use(r *privateRoot) {
	s.t.Helper()
	key, err := os.ReadFile(s.key)
	require.NoError(s.t, err)
	r.write("/etc/apt/test.gpg", string(key), 0o644)
	r.must("rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/* /var/lib/apt/lists/*")
	r.write("/etc/apt/sources.list", s.line("/etc/apt/test.gpg")+"\n", 0o644)
}

// approve approves a patch set.
func (s patchSource) approve(version string, flags ...string) {
	s.t.Helper()
	s.root.approve(version, flags...)
}

// approve approves a patch set, and returns what the command printed.
func (r *privateRoot) approve(version string, flags ...string) string {
	r.t.Helper()
	shared.signing.Lock()
	defer shared.signing.Unlock()
	out, errOut, err := r.try(append([]string{"patches", "approve", version, "--yes"}, flags...)...)
	require.NoError(r.t, err, "%s%s", out, errOut)
	return out + errOut
}

// scan has the agent look at its machine.
func (r *privateRoot) scan() {
	r.t.Helper()
	var made rollout
	r.runJSON(&made, "rollout", "create", "--kind", "scan", "--to", "agent:"+r.agent, "--no-retry")
	r.eventually("the scan ends", func() bool {
		r.runJSON(&made, "rollout", "show", made.ID)
		return made.State == "done"
	})
	r.wantState("succeeded", r.command(made, r.agent))
}
