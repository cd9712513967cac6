//go:build linux

package patching

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// suseMachine returns a machine that gets its repositories from services: the address of paid from an index
// of repositories, and that of open from a plugin. It has version 1.0 of one package of each.
func suseMachine(t *testing.T, paidURL string, paid, open *harness.RPMSource) *harness.PrivateRoot {
	t.Helper()
	r := harness.NewPrivateRoot(t)
	for name, s := range map[string]*harness.RPMSource{"paid": paid, "open": open} {
		s.Publish("1.0", map[string]int{name: 1})
		s.Sh("cp key.asc www/repodata/repomd.xml.key")
		r.Allow(s.Host)
	}
	r.Write("/srv/repo/repoindex.xml", `<repoindex ttl="0"><repo alias="update" name="update" enabled="true" autorefresh="true" url="`+paidURL+`"/></repoindex>`, 0o644)
	r.Write("/usr/lib/zypp/plugins/services/openSUSE", "#!/bin/sh\necho '[oss]\nbaseurl=http://"+open.Host+"?mediahandler=curl2'\n", 0o755)
	r.Must(harness.WithZypper + "; zypper addservice --refresh dir:/srv SLES && zypper -n --gpg-auto-import-keys refresh --services && zypper -n install paid open")
	return r
}

// TestPatchDayOnSUSE has the real zypper, and repositories with susedata, deltainfo and SHA-512. One of
// them answers only requests with the subscription's token.
func TestPatchDayOnSUSE(t *testing.T) {
	tier.Release(t, "adds a subscription to what TestPackageManagers does with zypper")
	t.Parallel()
	tier.Programs(t, "zypper")
	const token = "Zk3subscription_7Qx-token"
	paid, open := harness.NewRPMSource(t).LikeSUSE("sha512"), harness.NewRPMSource(t).LikeSUSE("sha512")
	paid.RequireToken(token)
	r := suseMachine(t, "http://"+paid.Host+"/?"+token, paid, open)
	open.Changelog = "* Tue Jan 06 2026 N <n@example.invalid> - 2.0-1\n- Fix CVE-2026-0512\n"
	paid.Publish("2.0", map[string]int{"paid": 100_000})
	open.Publish("2.0", map[string]int{"open": 1})
	r.Must("zypper -n refresh && redflag agent packages enable")
	r.Scan()
	r.Eventually("the node reads the changelog", func() bool { return strings.Contains(r.Run("patches", "--agent", r.Agent, "--json"), "CVE-2026-0512") })

	shown := r.Approve("2029.7", "--to", "agent:"+r.Agent, "--dry-run", "--rehearse-within", "0s")
	require.Regexp(t, "left out: http://"+paid.Host+"/repodata/repomd.xml.*403.*--source-urls", shown)
	urls := r.Payload(r.Must("sed -n s/^baseurl=//p /etc/zypp/repos.d/*.repo"))
	flags := []string{"--to", "agent:" + r.Agent, "--source-urls", urls, "--confirmed-only"}
	require.Empty(t, r.Preview("2029.7", append(flags, "--rehearse-within", "0s")...).Set.Skipped)
	approved := r.Approve("2029.7", flags...)
	var sets []api.PatchSetStatus
	r.RunJSON(&sets, "patches", "sets")
	set := sets[slices.IndexFunc(sets, func(s api.PatchSetStatus) bool { return s.Version == "2029.7" })]
	require.NotEmpty(t, set.Regions)
	for _, region := range set.Regions {
		require.Equal(t, region.Total, region.Here, "nodes do not wait for packages that they cannot fetch")
	}

	t.Log("the machine gets the approved versions after a repository has moved on")
	paid.Publish("3.0", map[string]int{"paid": 1})
	r.Succeeds("patches", "2029.7")
	require.Equal(t, "open-2.0 paid-2.0", rpms(r))
	require.Equal(t, []string{"redflag"}, open.Requests(open.RPM("open", "2.0")), "only the node has fetched it")
	rollBackPatches(r)
	require.Equal(t, "open-1.0 paid-1.0", rpms(r))

	t.Log("a power cut has left two versions")
	file, err := os.ReadFile(open.Dir + "/www" + open.RPM("open", "2.0"))
	require.NoError(t, err)
	r.Write("/etc/open.rpm", string(file), 0o644)
	r.Must("rpm --install --nosignature --replacefiles /etc/open.rpm")
	twice := r.RollOut("patches", "2029.7")
	r.WantState("failed", twice)
	require.Contains(t, twice.Failure.Message, "zypper install --force open")
	r.Must("zypper -n install --force open && rpm --erase paid && zypper -n install --oldpackage paid=1.0")
	require.Equal(t, "open-2.0 paid-1.0", rpms(r))

	t.Log("a machine whose token has expired says so, without the token")
	paid.RequireToken("another")
	r.Must("touch -d '90 days ago' /var/cache/zypp/raw/*/repodata/*")
	r.Scan() // its refresh fails
	kept := r.RollOut("patches", "2029.7")
	r.WantState("kept_back", kept)
	reason := kept.Log.Patches.Kept[0].Reason
	require.Contains(t, reason, "403")

	for _, text := range []string{shown, approved, reason, r.Read("/var/log/agent.log"), r.Run("agents", "show", r.Agent, "--json"), r.Run("logs", "--json")} {
		require.NotContains(t, text, token)
	}
	onNode := func(text string) string { return r.Mesh.Sh("grep -rlsF " + text + " " + r.Dir + " || :") }
	require.Contains(t, onNode(paid.Host+"/repodata"), "/cluster/", "the search reaches the replicated log")
	require.Empty(t, onNode(token))
}
