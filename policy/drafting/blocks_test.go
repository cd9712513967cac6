package drafting

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// nodeWithUpdates has machines that lack curl, openssl with its sibling libssl, and sudo.
func nodeWithUpdates(t *testing.T) *lyingNode {
	t.Helper()
	n := &lyingNode{files: map[string][]byte{}}
	sibling := strings.Replace(stanza("libssl", "2"), "\n", "\nSource: openssl\n", 1)
	n.draft.Ready = true
	n.draft.Set.Indexes = []api.FrozenIndex{n.source(t, newKey(t, "vendor"), stanza("curl", "2"), sibling, stanza("openssl", "2"), stanza("sudo", "2"))}
	for _, name := range []string{"curl", "libssl", "openssl", "sudo"} {
		n.draft.Set.Packages = append(n.draft.Set.Packages, named(name, "2"))
		n.draft.Pending = append(n.draft.Pending, api.PatchPending{Agents: 1, Installed: []string{"1"}})
	}
	return n
}

func packagesOf(d *Draft) string {
	var all []string
	for _, p := range d.Set.Packages {
		all = append(all, p.Name)
	}
	return strings.Join(all, " ")
}

func TestWhoPassesABlock(t *testing.T) {
	t.Parallel()
	const all = "curl libssl openssl sudo"
	for name, c := range map[string]struct {
		policy, only, except string
		paused, scoped       bool
		want                 string
		passes               bool
	}{
		"a person":                         {want: all, passes: true},
		"a person who approves none of it": {only: "sudo", want: "sudo"},
		"the stopped policy":               {policy: "daily", want: "sudo"},
		"an exact name is no consent":      {policy: "daily", only: "openssl"},
		"the culprit is named":             {policy: "daily", except: "openssl", want: "curl sudo", passes: true},
		"something else is named":          {policy: "daily", except: "sudo"},
		"another policy names it":          {policy: "monthly", except: "openssl", want: "sudo"},
		"a pause":                          {policy: "daily", except: "openssl", paused: true, want: "sudo"},
		"a stop for other machines":        {policy: "monthly", scoped: true, want: all},
	} {
		n := nodeWithUpdates(t)
		n.draft.Set.Passes = []string{"by the node"}
		n.blocks = []api.PatchBlock{{ID: "stop", Policy: "daily", Cause: api.BlockHalted, Versions: []api.PackageVersion{
			{Name: "curl", Arch: "amd64", Version: "2"}, {Name: "openssl", Arch: "amd64", Version: "2"},
		}}, {ID: "older", Versions: []api.PackageVersion{{Name: "sudo", Arch: "amd64", Version: "1.5"}}}}
		if c.paused {
			n.blocks[0].Cause = api.BlockPaused
		}
		if c.scoped {
			n.blocks[0].Scope = &api.Selector{Regions: []string{"eu"}}
		}
		a := n.approval(t)
		a.Policy = c.policy
		a.Rule.Only = strings.Fields(c.only)
		a.Rule.Except = strings.Fields(c.except)
		d, err := a.Draft(t.Context())
		require.NoError(t, err, name)
		require.Equal(t, c.want, packagesOf(d), name)
		passes := []string{}
		if c.passes {
			passes = []string{"stop"}
		}
		require.Equal(t, passes, d.Set.Passes, name)
		require.Len(t, d.Passed, len(passes), name)
	}
}

func TestExtraSetsStayAtTheirBase(t *testing.T) {
	t.Parallel()
	n := nodeWithUpdates(t)
	base := &api.PatchSet{Frozen: time.Now().Add(-100 * time.Hour), Indexes: n.draft.Set.Indexes, Packages: []api.PatchPackage{named("sudo", "2")}}
	n.draft.Set.Indexes = []api.FrozenIndex{n.source(t, newKey(t, "vendor"), stanza("sudo", "3"))}
	n.draft.Set.Packages[3].Version = "3"
	n.draft.Pending[0].Since = time.Now()                  // an old fix that only a returning machine lacks
	n.draft.Pending[1].Since = base.Frozen.Add(-time.Hour) // too young on patch day
	n.draft.Pending[2].Since = n.draft.Pending[1].Since
	for want, late := range map[string][]string{"curl sudo": {"spare"}, "sudo": nil} {
		a := n.approval(t)
		a.Policy = "monthly"
		a.Rule.OlderThan = 72 * time.Hour
		a.Base = &Base{Name: "january", Set: base, Late: late}
		d, err := a.Draft(t.Context())
		require.NoError(t, err)
		require.Equal(t, want, packagesOf(d))
		require.Equal(t, base.Indexes, d.Set.Indexes)
		require.Equal(t, []string{"sudo 3"}, d.Unknown)
		require.Equal(t, late != nil, d.Set.CatchUp)
	}
}

func TestPatternThatMatchesNothing(t *testing.T) {
	t.Parallel()
	a := nodeWithUpdates(t).approval(t)
	a.Rule.Except = []string{"lib*", "opensl"}
	d, err := a.Draft(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"opensl"}, d.Unmatched)
}

func TestCatchUpLeavesOutWhatWasTooNewOnPatchDay(t *testing.T) {
	t.Parallel()
	n := nodeWithUpdates(t)
	n.draft.Set.Frozen = time.Now()
	draft := func(base *Base) *api.PatchSet {
		a := n.approval(t)
		a.Policy = "monthly"
		a.Rule.OlderThan = 72 * time.Hour
		a.Base = base
		d, err := a.Draft(t.Context())
		require.NoError(t, err)
		require.Equal(t, "libssl openssl sudo", packagesOf(d))
		return &d.Set
	}
	n.draft.Pending[0].Since = time.Now().Add(-time.Hour)
	january := draft(nil)
	n.draft.Pending[0].Since = time.Time{} // the source has replaced this curl
	remainder := draft(&Base{Name: "january", Set: january})
	draft(&Base{Name: "january", Set: january, Late: []string{"spare"}})
	draft(&Base{Name: "remainder", Set: remainder, Late: []string{"spare"}})
}

func TestOnlyAPersonsExceptionsNameACulprit(t *testing.T) {
	d := &Draft{}
	d.Set.Packages = []api.PatchPackage{{Name: "shop", Arch: "amd64"}, {Name: "openssl"}, {Name: "shop", Arch: "i386"}}
	a := &Approval{}
	a.Rule.Except = []string{"sh*", "driver"}
	require.Equal(t, []string{"shop"}, a.excepted(d))
	a.Policy = "monthly"
	require.Empty(t, a.excepted(d))
}
