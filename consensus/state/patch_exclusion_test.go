package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/waits"
)

func exclusionOf(machines api.Selector, packages ...string) Accept {
	return Accept{By: api.Founder, Request: api.AcceptRequest{Packages: packages, Selector: machines, Reason: "the scale needs it", Exclude: true}}
}

func TestExclusionReachesAgentsUntilItEnds(t *testing.T) {
	r := held(t, 2)
	first := agentName(0)
	var version uint64
	requireExcluded := func(want ...string) {
		t.Helper()
		r = fromSnapshot(t, r)
		require.ElementsMatch(t, want, r.ExcludedPackages(first))
		next := r.SettingsFor(api.SettingsTarget{Agent: first}).Version
		require.Greater(t, next, version, "the agent fetches its settings again")
		version = next
	}
	limited := exclusionOf(everybody, "shop=2")
	limited.Request.Until = r.now.Add(time.Hour)
	r.must(limited, exclusionOf(api.Selector{Agents: []string{first}}, "scale"))
	requireExcluded("scale", "shop=2")
	require.ElementsMatch(t, []string{"shop=2"}, r.ExcludedPackages(agentName(1)))

	r.now = limited.Request.Until
	require.True(t, r.TickDue(r.now))
	r.must(Tick{})
	requireExcluded("scale")
	r.must(WithdrawException{ID: 2, By: api.Founder})
	requireExcluded()
	r.refuses(api.CodeInvalid, limited)
}

// A stolen node can show a timer any exclusion, and so make it sign a set with a blocked version.
func TestStolenNodeCannotPassABlockWithAnInventedExclusion(t *testing.T) {
	for name, c := range map[string]struct {
		exclusion Accept
		passes    bool
	}{
		"the culprit is excluded":  {exclusionOf(everybody, "core=2"), true},
		"the set has the culprit":  {exclusion: exclusionOf(everybody, "openssl=2")},
		"the block does not match": {exclusion: exclusionOf(everybody, "scale", "core=1")},
		"only on one machine":      {exclusion: exclusionOf(api.Selector{Agents: []string{agentName(1)}}, "core=2")},
	} {
		r := held(t, 2)
		r.rollsOutSet("a", setWith("core 2", "openssl 2"))
		r.installsSet("a", 0, api.StateFailed, nil)
		r.must(c.exclusion)
		rest := setWith("openssl 2")
		rest.PassesIfExcluded = []string{r.Blocks(nil)[0].ID}
		r.rollsOutSet("rest", rest)
		require.Equal(t, c.passes, r.waitCode("rest", 0) != waits.Blocked, name)
	}
}

func TestStolenNodeCannotChangeAnExclusion(t *testing.T) {
	g := govern(t)
	entry := exclusionOf(everybody, "scale")
	signed := func() api.SignedRequest { return g.request(g.founder, "POST", "/v1/acceptances", entry.Request) }
	for name, change := range map[string]func(*api.AcceptRequest){
		"it becomes an exception": func(r *api.AcceptRequest) { r.Exclude = false },
		"it gets an end":          func(r *api.AcceptRequest) { r.Until = g.now.Add(time.Minute) },
		"other packages":          func(r *api.AcceptRequest) { r.Packages = []string{"*"} },
		"fewer machines":          func(r *api.AcceptRequest) { r.Selector = api.Selector{Regions: []string{"us"}} },
	} {
		forged := entry
		change(&forged.Request)
		require.Equal(t, api.CodeDenied, api.CodeOf(g.proposes(signed(), forged)), name)
	}
	require.NoError(t, g.proposes(signed(), entry))

	withdrawal := WithdrawException{ID: 1, By: api.Founder}
	for _, e := range []body{exclusionOf(everybody, "*"), withdrawal} {
		require.Equal(t, api.CodeDenied, api.CodeOf(g.CheckForwarded("n2", mustEncode(t, e), g.now)), "%T from another node", e)
		require.Equal(t, api.CodeDenied, api.CodeOf(g.apply(e).Err()), "%T in the log", e)
	}
	require.Equal(t, api.CodeDenied, api.CodeOf(g.proposes(g.request(g.founder, "DELETE", "/v1/acceptances/2", nil), withdrawal)))
	require.ElementsMatch(t, []string{"scale"}, g.ExcludedPackages("a1"))
}

func TestScopeLimitsExclusions(t *testing.T) {
	g := govern(t)
	us := api.Selector{Regions: []string{"us"}}
	sam := g.operator("sam", api.OperatorRuns, &us)
	excludes := func(key api.OperatorKey, machines api.Selector) error {
		e := exclusionOf(machines, "scale")
		e.By = key.Operator
		return g.proposes(g.request(key, "POST", "/v1/acceptances", e.Request), e)
	}
	withdraws := func(id string, number int) error {
		return g.proposes(g.request(sam, "DELETE", "/v1/acceptances/"+id, nil), WithdrawException{ID: number, By: "sam"})
	}
	require.Equal(t, api.CodeDenied, api.CodeOf(excludes(sam, api.Selector{Regions: []string{"eu"}})))
	require.NoError(t, excludes(g.founder, everybody))
	require.NoError(t, excludes(sam, us))
	require.Error(t, withdraws("1", 1), "it also protects the machines of others")
	require.NoError(t, withdraws("2", 2))
}

// No machine has had a version that was excluded before the first install, so the fault lies with another one.
func TestOnlyAnExclusionAfterTheFirstInstallNamesACulprit(t *testing.T) {
	for _, afterInstall := range []bool{false, true} {
		r := held(t, 2)
		r.rollsOutSet("a", setWith("core 2", "openssl 2"))
		if !afterInstall {
			r.must(exclusionOf(everybody, "core=2"))
		}
		r.now = r.now.Add(time.Minute)
		r.installsSet("a", 0, api.StateSucceeded, nil)
		r.now = r.now.Add(time.Minute)
		if afterInstall {
			r.must(exclusionOf(everybody, "core=2"))
		}
		r.now = r.now.Add(time.Minute)
		r.must(CancelRollout{"a"})
		rest := setWith("openssl 2")
		rest.PassesIfExcluded = []string{r.Blocks(nil)[0].ID}
		r.rollsOutSet("rest", rest)
		require.Equal(t, afterInstall, r.waitCode("rest", 0) != waits.Blocked)
	}
}
