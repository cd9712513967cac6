//go:build linux

package patching

import (
	"cmp"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// TestPatchSetForDnfNeedsBothSignatures approves packages that the machine's own keys do not
// sign.
func TestPatchSetForDnfNeedsBothSignatures(t *testing.T) {
	t.Parallel()
	onEachSystem(t, "dnf", needsBothSignatures)
}

func needsBothSignatures(t *testing.T, system, set string) {
	t.Helper()
	r, s := newDnfSystem(t, system, "safe")
	s.NewKey()
	s.Publish("2.0", map[string]int{"safe": 1})
	r.Must("sed -i s/repo_gpgcheck=1/repo_gpgcheck=0/ /etc/yum.repos.d/test.repo && dnf -q makecache")
	r.Scan()
	r.Approve(set, "--to", "agent:"+r.Agent)
	got := r.RollOut("patches", set)
	require.Equal(t, "failed", got.State)
	require.Regexp(t, "GPG|PGP", got.Failure.Message)
	require.Equal(t, "safe-1.0", rpms(r))

	// A power cut before rpm has removed the old version leaves both versions. This must not count as success either.
	file, err := os.ReadFile(s.Dir + "/www" + s.RPM("safe", "2.0"))
	require.NoError(t, err)
	r.Write("/etc/safe.rpm", string(file), 0o644)
	r.Must("rpm --install --nosignature /etc/safe.rpm")
	got = r.RollOut("patches", set)
	require.Equal(t, "failed", got.State)
	require.Contains(t, got.Failure.Message, "dnf remove --duplicates")
}

// TestDnfKeepsAnUnsignedUpdateBack also has an update that depends on a file, and one that replaces a package.
func TestDnfKeepsAnUnsignedUpdateBack(t *testing.T) {
	t.Parallel()
	onEachSystem(t, "dnf", func(t *testing.T, system, set string) {
		t.Helper()
		r, s := newDnfSystem(t, system, "forged", "old", "shop")
		s.Preamble = map[string]string{"shop": "Requires: /usr/share/added/data-2.0\nObsoletes: old\n"}
		s.Publish("2.0", map[string]int{"added": 1, "forged": 1, "shop": 1})
		s.Sh(`rpmsign --delsign --define "__gpg $(command -v gpg)" www` + s.RPM("forged", "2.0"))
		s.Index()
		r.Must("dnf -qy makecache")
		r.Scan()
		r.Approve(set, "--to", "agent:"+r.Agent, "--allow-remove", "old")
		done := r.RollOut("patches", set)
		r.WantState("kept_back", done)
		require.Equal(t, "added-2.0 forged-1.0 shop-2.0", rpms(r))
		require.Len(t, done.Log.Patches.Kept, 1)
		require.Contains(t, done.Log.Patches.Kept[0].Reason, "not signed")
	})
}

// TestDnfWithAToken has a repository that answers only requests with a token in their query.
func TestDnfWithAToken(t *testing.T) {
	tier.Release(t, "repeats a part of TestPatchDayOnSUSE with dnf")
	t.Parallel()
	onEachSystem(t, "dnf", func(t *testing.T, system, set string) {
		t.Helper()
		const token = "auth=Zk3subscription_7Qx"
		r, s := newDnfSystem(t, system, "paid")
		s.RequireToken(token)
		s.Publish("2.0", map[string]int{"paid": 100_000})
		url := "http://" + s.Host + "/?" + token
		r.Must("sed -i 's|^mirrorlist=.*|baseurl=" + url + "|' /etc/yum.repos.d/test.repo && dnf -qy makecache")
		r.Scan()
		_, refused, err := r.Try("patches", "approve", set, "--to", "agent:"+r.Agent, "--dry-run")
		require.Error(t, err)
		require.Regexp(t, "403.*--source-urls", refused)
		flags := []string{"--to", "agent:" + r.Agent, "--source-urls", r.Payload(url), "--confirmed-only"}
		require.Empty(t, r.Preview(set, append(flags, "--rehearse-within", "0s")...).Set.Skipped)
		approved := r.Approve(set, flags...)

		s.Publish("3.0", map[string]int{"paid": 1})
		r.Succeeds("patches", set)
		require.Equal(t, "paid-2.0", rpms(r), "the approved version, although the repository has moved on")
		for _, text := range []string{refused, approved, r.Read("/var/log/agent.log"), r.Log("n1"), r.Run("agents", "show", r.Agent, "--json")} {
			require.NotContains(t, text, token)
		}
	})
}

// newDnfSystem returns a copy of the system in a directory that has dnf instead of apt, and version 1.0 of packages from
// a repository.
func newDnfSystem(t *testing.T, system string, packages ...string) (*harness.PrivateRoot, *harness.RPMSource) {
	t.Helper()
	harness.NeedPrivateRoots(t)
	s := harness.NewRPMSource(t)
	r := harness.NewPrivateSystem(harness.SharedNode(t), nil, cmp.Or(system, "/"), fmt.Sprint("dnf", setsMade.Add(1)), "--swarm-listen", "127.0.0.1:0")
	sizes, names := map[string]int{}, ""
	for _, name := range packages {
		sizes[name] = 1
		names += " " + name
	}
	s.Publish("1.0", sizes)
	s.Use(r)
	r.Must(harness.WithDnf + "; dnf -qy install" + names)
	r.Allow(s.Host)
	return r, s
}

// rpms returns the installed packages with their versions, sorted.
func rpms(r *harness.PrivateRoot) string {
	r.T.Helper()
	return r.Must("rpm --query --all --queryformat '%{NAME}-%{VERSION}\\n' | grep -v gpg-pubkey | sort | xargs")
}
