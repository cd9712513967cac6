//go:build linux

package patching

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestPatchSetForDnfNeedsBothSignatures approves packages that the machine's own keys do not
// sign.
func TestPatchSetForDnfNeedsBothSignatures(t *testing.T) {
	t.Parallel()
	r, s := newDnfMachine(t, "safe")
	s.NewKey()
	s.Publish("2.0", map[string]int{"safe": 1})
	r.Must("sed -i s/repo_gpgcheck=1/repo_gpgcheck=0/ /etc/yum.repos.d/test.repo && dnf -q makecache")
	r.Scan()
	r.Approve("2027.1", "--to", "agent:"+r.Agent)
	got := r.RollOut("patches", "2027.1")
	require.Equal(t, "failed", got.State)
	require.Contains(t, got.Failure.Message, "GPG")
	require.Equal(t, "safe-1.0", rpms(r))

	// A power cut before rpm has removed the old version leaves both versions. This must not count as success either.
	file, err := os.ReadFile(s.Dir + "/www" + s.RPM("safe", "2.0"))
	require.NoError(t, err)
	r.Write("/etc/safe.rpm", string(file), 0o644)
	r.Must("rpm --install --nosignature /etc/safe.rpm")
	got = r.RollOut("patches", "2027.1")
	require.Equal(t, "failed", got.State)
	require.Contains(t, got.Failure.Message, "dnf remove --duplicates")
}

// newDnfMachine returns a machine that has dnf instead of apt, and version 1.0 of packages from
// a repository.
func newDnfMachine(t *testing.T, packages ...string) (*harness.PrivateRoot, *harness.RPMSource) {
	t.Helper()
	s := harness.NewRPMSource(t)
	r := harness.NewPrivateRoot(t)
	sizes, names := map[string]int{}, ""
	for _, name := range packages {
		sizes[name] = 1
		names += " " + name
	}
	s.Publish("1.0", sizes)
	s.Use(r)
	r.Must("rm /usr/bin/apt-get /usr/bin/dpkg /usr/bin/dpkg-query && dnf -qy install" + names)
	r.Allow(s.Host)
	return r, s
}

// rpms returns the installed packages with their versions, sorted.
func rpms(r *harness.PrivateRoot) string {
	r.T.Helper()
	return r.Must("rpm --query --all --queryformat '%{NAME}-%{VERSION}\\n' | grep -v gpg-pubkey | sort | xargs")
}
