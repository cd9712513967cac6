package drafting

import (
	"crypto/md5"
	"fmt"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/tier"
)

// planning returns a plan that installs version 2 of some packages.
func planning(names ...string) *api.UpgradePlan {
	out := &api.UpgradePlan{}
	for _, name := range names {
		out.Install.Add(api.PackageVersion{Name: name, Arch: "amd64", Version: "2"})
	}
	return out
}

// upgradingNode has a kind of machine for each plan, named a, b and so on. Its draft claims more than any plan.
func upgradingNode(t *testing.T, plans ...*api.UpgradePlan) *lyingNode {
	t.Helper()
	n := &lyingNode{files: map[string][]byte{}}
	index := n.source(t, newKey(t, "debian"), stanza("libc6", "2"), stanza("libc6", "3"), stanza("nginx", "2"), stanza("telnetd", "2"))
	n.draft = api.PatchDraft{Ready: true, Pending: make([]api.PatchPending, 1), Set: api.PatchSet{
		Indexes: []api.FrozenIndex{index}, Packages: []api.PatchPackage{named("telnetd", "2")}, Removals: []string{"ssh"},
		Closed: true, Upgrade: &api.ReleaseUpgrade{From: "bookworm", To: "sid"},
	}}
	answers := make(chan *api.UpgradePlan, len(plans))
	for i, p := range plans {
		name := string(rune('a' + i))
		n.draft.Groups = append(n.draft.Groups, api.PatchGroup{Agents: 1, Online: []string{name}, Members: []string{name}, Fingerprint: name})
		answers <- p
	}
	close(answers)
	n.answer = func(*api.PatchSet) *api.PatchResult { return &api.PatchResult{Upgrade: <-answers} }
	return n
}

func TestUpgradeHasWhatMachinesPlanAndSourcesOffer(t *testing.T) {
	t.Parallel()
	server := planning("nginx", "libc6")
	server.Remove = []string{"libssl3"}
	cut := planning("telnetd")
	cut.Cut = true
	option := planning("telnetd")
	option.Remove = []string{"--purge"}
	n := upgradingNode(t, planning("libc6"), server, planning("telnetd", "unknown"), cut, option, nil)

	d, r, err := n.approval(t).Upgrade(t.Context(), "trixie")
	require.NoError(t, err)
	require.NoError(t, d.Set.Validate())
	require.Len(t, d.Set.Packages, 2)
	require.Equal(t, []string{"http://deb.example.org/debian/pool/libc6_2.deb"}, d.Set.Packages[0].Origins)
	require.Equal(t, 2, d.Pending[0].Agents)
	require.Equal(t, "nginx", d.Set.Packages[1].Name)
	require.Equal(t, []string{"libssl3"}, d.Set.Removals)
	require.Equal(t, &api.ReleaseUpgrade{From: "bookworm", To: "trixie", Plans: map[string]api.PackageBits{"a": {0b01}, "b": {0b11}}}, d.Set.Upgrade)
	require.Equal(t, []string{"debian 12", "debian 13"}, d.Set.Indexes[0].Releases)
	require.Equal(t, 4, r.Unasked)
}

func TestNodeCannotHideARemovalFromThePreview(t *testing.T) {
	t.Parallel()
	hidden := planning("libc6")
	hidden.Remove = []string{"shop"}
	n := upgradingNode(t, planning("libc6"), hidden)
	n.draft.Groups[1].Agents = 0
	d, _, err := n.approval(t).Upgrade(t.Context(), "trixie")
	require.NoError(t, err)
	require.Empty(t, d.Set.Removals)
}

func TestUpgradeThatNoMachinePlansSaysWhy(t *testing.T) {
	t.Parallel()
	a := upgradingNode(t, planning("unknown")).approval(t)
	_, _, err := a.Upgrade(t.Context(), "trixie")
	require.ErrorContains(t, err, "a: no source of the set has 1 of")
	_, _, err = a.Upgrade(t.Context(), "noble")
	require.ErrorContains(t, err, "not a release of Debian")
}

func TestUpgradeTakesNoAgentBeyondItsNodes(t *testing.T) {
	t.Parallel()
	upgrade := func(oldestNode string) error {
		till := planning("libc6")
		till.Install.Add(api.PackageVersion{Name: "redflag", Arch: "amd64", Version: "2.1.0-1"})
		n := upgradingNode(t, till)
		n.draft.Set.Indexes[0] = n.source(t, newKey(t, "debian"), stanza("libc6", "2"), stanza("redflag", "2.1.0-1"))
		n.draft.OldestNode = oldestNode
		_, _, err := n.approval(t).Upgrade(t.Context(), "trixie")
		return err
	}
	const refusal = "a: its plan installs redflag 2.1.0-1, which may be newer than a node"
	require.NoError(t, upgrade("2.1.0"))
	require.ErrorContains(t, upgrade("2.0.9"), refusal)
	require.ErrorContains(t, upgrade(""), refusal, "the version of a node is not known")
}

func TestNodeCannotTurnAPatchDayIntoAnUpgrade(t *testing.T) {
	t.Parallel()
	d, err := upgradingNode(t).approval(t).Draft(t.Context())
	require.NoError(t, err)
	require.Nil(t, d.Set.Upgrade)
}

func TestEditedFilesAreComparedWithTheSignedPackage(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "dpkg-deb")
	const control = "Package: shop\nVersion: 2\nArchitecture: amd64\n"
	build := exec.Command("sh", "-ec", `umask 022; mkdir -p p/DEBIAN p/etc
printf %s "$0" >p/DEBIAN/control; printf old >p/etc/same; printf new >p/etc/changed
dpkg-deb --build p shop.deb >&2; cat shop.deb`, control)
	build.Dir = t.TempDir()
	built, err := build.Output()
	require.NoError(t, err)
	till := planning("shop")
	for _, path := range []string{"/etc/same", "/etc/changed", "/etc/generated"} {
		till.Edited = append(till.Edited, api.EditedFile{Path: path, Package: "shop", Default: fmt.Sprintf("%x", md5.Sum([]byte("old")))})
	}
	compare := func(signed string) map[string]bool {
		n := upgradingNode(t, till)
		file := n.add(signed)
		n.files[file.SHA256] = built
		entry := fmt.Sprintf("%sFilename: shop.deb\nSize: %d\nSHA256: %s\n\n", control, file.Size, file.SHA256)
		n.draft.Set.Indexes[0] = n.source(t, newKey(t, "debian"), entry)
		_, r, err := n.approval(t).Upgrade(t.Context(), "trixie")
		require.NoError(t, err)
		return r.Answers[0].NewDefaults
	}
	require.Equal(t, map[string]bool{"/etc/same": false, "/etc/changed": true}, compare(string(built)))
	require.Empty(t, compare(string(built)+"\n"), "the node has sent another package")
}
