//go:build linux

package e2e

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestPatchSetForDnfNeedsBothSignatures approves packages that the machine's own keys do not
// sign.
func TestPatchSetForDnfNeedsBothSignatures(t *testing.T) {
	t.Parallel()
	r, s := newDnfMachine(t, "safe")
	s.newKey()
	s.publish("2.0", map[string]int{"safe": 1})
	r.must("sed -i s/repo_gpgcheck=1/repo_gpgcheck=0/ /etc/yum.repos.d/test.repo && dnf -q makecache")
	r.scan()
	r.approve("2027.1", "--to", "agent:"+r.agent)
	got := r.rollOut("patches", "2027.1")
	require.Equal(t, "failed", got.State)
	require.Contains(t, got.Failure.Message, "GPG")
	require.Equal(t, "safe-1.0", r.rpms())

	// A power cut before rpm has removed the old version leaves both. That is no success either.
	file, err := os.ReadFile(s.dir + "/www" + s.rpm("safe", "2.0"))
	require.NoError(t, err)
	r.write("/etc/safe.rpm", string(file), 0o644)
	r.must("rpm --install --nosignature /etc/safe.rpm")
	got = r.rollOut("patches", "2027.1")
	require.Equal(t, "failed", got.State)
	require.Contains(t, got.Failure.Message, "dnf remove --duplicates")
}

// newDnfMachine returns a machine that has dnf instead of apt, and version 1.0 of packages from
// a repository.
func newDnfMachine(t *testing.T, packages ...string) (*privateRoot, *rpmSource) {
	t.Helper()
	s := newRPMSource(t)
	r := newPrivateRoot(t)
	sizes, names := map[string]int{}, ""
	for _, name := range packages {
		sizes[name] = 1
		names += " " + name
	}
	s.publish("1.0", sizes)
	s.use(r)
	r.must("rm /usr/bin/apt-get /usr/bin/dpkg /usr/bin/dpkg-query && dnf -qy install" + names)
	r.allow(s.host)
	return r, s
}

// rpms returns the installed packages with their versions, sorted.
func (r *privateRoot) rpms() string {
	r.t.Helper()
	return r.must("rpm --query --all --queryformat '%{NAME}-%{VERSION}\\n' | grep -v gpg-pubkey | sort | xargs")
}
