package node

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/view"
	"redflag/node/web"
)

// scopedChange is a change that a scope allows for its own machines. In id and body, @ stands for the name of a
// customer, and a word with # for one of that customer's objects.
type scopedChange struct {
	role              api.OperatorRole
	pattern, id, body string
}

// scopedChanges are sent in this order. A new changing route belongs here, in machineless or in closedRoutes.
var scopedChanges = []scopedChange{
	{api.OperatorRuns, "POST /v1/events/{id}/acknowledge", "#event", ""},
	{api.OperatorRuns, "POST /v1/events/{id}/resolve", "#event", ""},
	{api.OperatorRuns, "POST /v1/acceptances", "", `{"packages":["x"],"selector":{"agents":["@-1"]},"reason":"x","until":"#until"}`},
	{api.OperatorRuns, "DELETE /v1/acceptances/{id}", "#acceptance", ""},
	{api.OperatorRuns, "POST /v1/patchsets/draft", "", `{"id":"d","selector":{"labels":{"customer":"@"}}}`},
	{api.OperatorRuns, "POST /v1/rollouts", "", `{"id":"@-new","kind":"scan","selector":{"labels":{"customer":"@"}}}`},
	{api.OperatorRuns, "POST /v1/commands/{id}/cancel", "both:@-2", ""},
	{api.OperatorRuns, "POST /v1/rollouts/{id}/retry", "@-failed", `{"id":"again"}`},
	{api.OperatorRuns, "POST /v1/rollouts/{id}/pause", "@-install", "{}"},
	{api.OperatorRuns, "POST /v1/rollouts/{id}/resume", "@-install", "{}"},
	{api.OperatorRuns, "POST /v1/rollouts/{id}/rollback", "@-install", `{"id":"back"}`},
	{api.OperatorRuns, "POST /v1/rollouts/{id}/cancel", "@-spare", ""},
	{api.OperatorRuns, "POST /v1/commands/{id}/retry", "@-spare:@-3", `{"id":"once-more"}`},
	{api.OperatorRuns, "DELETE /v1/desired/{id}", "@-done", ""},
	{api.OperatorAdmin, "POST /v1/settings/history/{change}/undo", "#change", ""},
	{api.OperatorAdmin, "PATCH /v1/settings", "", `{"layer":"label:customer=@","values":{"maintenance.windows":"daily 02:00-05:00"}}`},
	{api.OperatorAdmin, "POST /v1/tokens", "", `{"kind":"agent","seats":1,"ttl":"1h","labels":{"customer":"@"}}`},
	{api.OperatorAdmin, "POST /v1/tokens", "", `{"kind":"agent","seats":1,"ttl":"1h","replaces":"@-2"}`},
	{api.OperatorAdmin, "DELETE /v1/tokens/{id}", "#token", ""},
	{api.OperatorAdmin, "PATCH /v1/agents/{id}/labels", "@-1", `{"set":{"ring":"canary"}}`},
	{api.OperatorAdmin, "PUT /v1/agents/{id}/region", "@-1", `{"region":"north"}`},
	{api.OperatorAdmin, "POST /v1/agents/{id}/revoke", "@-3", ""},
}

// machineless are the changing routes that are open to a scope and change no machine. A publication needs signing keys:
// e2e/signing tries it inside and outside of a scope.
var machineless = []string{"POST /v1/operators/self/upgrade", "DELETE /v1/sign-in", "PUT /v1/patchsets/proposal", "PUT /v1/uploads/{sha256}", "POST /v1/artifacts"}

var routeWildcard = regexp.MustCompile(`{[^}]*}`)

// openToScopes reports whether scopedChanges or machineless has a route.
func openToScopes(pattern string) bool {
	return slices.Contains(machineless, pattern) || slices.ContainsFunc(scopedChanges, func(c scopedChange) bool { return c.pattern == pattern })
}

// objectsOf creates the nth customer, and returns what fills in a scopedChange for it.
func (r *running) objectsOf(t *testing.T, name string, n int64) *strings.Replacer {
	t.Helper()
	machines, event := r.customer(t, name, 2*n-1)
	r.publishes(sampleArtifact(name+"-tool", "1", 2*n), state.Metadata{Version: 2 * n})
	m := machines[0]
	done := name + "-done"
	r.do("/v1/rollouts", api.CreateRolloutRequest{ID: done, Kind: api.KindInstall, Artifact: name + "-tool", Version: "1", Selector: api.Selector{Agents: []string{m.id}}}, nil)
	command := api.CommandID(done, m.id)
	_, err := r.node.replica.Propose(t.Context(), state.TypeLease, state.Lease{Site: "shop", AgentID: m.id, CommandIDs: []string{command}, NodeID: "n1", Duration: time.Minute})
	require.NoError(t, err)
	require.Nil(t, m.sends(api.Report{ID: done, CommandID: command, State: api.StateSucceeded, At: time.Now()}))
	r.order(name+"-spare", api.Plan{}, name+"-3")
	st := r.node.replica.State()
	tokens := slices.DeleteFunc(st.Tokens(), func(token api.Token) bool { return token.Labels["customer"] != name })
	return strings.NewReplacer("@", name, "#event", fmt.Sprint(event), "#acceptance", fmt.Sprint(n), "#token", tokens[0].ID,
		"#change", fmt.Sprint(st.SettingsHistory(0, 1)[0].Change), "#until", time.Now().Add(time.Hour).Format(time.RFC3339))
}

func (c scopedChange) send(t *testing.T, as *api.Client, objects *strings.Replacer) string {
	t.Helper()
	method, path, _ := strings.Cut(c.pattern, " ")
	return answerTo(t, as, method, routeWildcard.ReplaceAllString(path, objects.Replace(c.id)), objects.Replace(c.body))
}

// A change is allowed if the role allows it, and all machines that it concerns are inside the scope.
func TestEveryChangeRespectsScopes(t *testing.T) {
	t.Parallel()
	for name, who := range map[string]api.CreateOperatorRequest{
		"admin":                  {Role: api.OperatorAdmin},
		"operator":               {Role: api.OperatorRuns, ScopeOnly: true},
		"operator who reads all": {Role: api.OperatorRuns},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := start(t)
			who.ID = "sam"
			who.TTL = api.Duration(time.Hour)
			who.Scope = &api.Selector{Labels: map[string]string{"customer": "acme"}}
			sam := r.create(who)
			for _, route := range r.node.routes() {
				method, path, _ := strings.Cut(route.Pattern, " ")
				if route.Caller <= web.Anybody || (method == http.MethodGet && route.Caller != web.Admins) {
					continue
				}
				closed := slices.Contains(closedRoutes, route.Pattern)
				require.NotEqual(t, closed, openToScopes(route.Pattern), "decide what a scope may do with %s", route.Pattern)
				_, scoped, _ := state.RequestRule(route.Pattern)
				require.Equal(t, closed, !scoped, route.Pattern)
				if closed {
					assert.Regexp(t, "^403 ", answerTo(t, sam, method, routeWildcard.ReplaceAllString(path, "x"), ""), route.Pattern)
				}
			}

			own := r.objectsOf(t, "acme", 1)
			other := r.objectsOf(t, "rival", 2)
			r.order("both", api.Plan{}, "acme-2", "rival-2")
			for _, c := range scopedChanges {
				assert.Regexp(t, "^40[34] ", c.send(t, sam, other), "outside: %s", c.pattern)
				want := "^20"
				if who.Role.Rank() < c.role.Rank() {
					want = "^403 "
				}
				assert.Regexp(t, want, c.send(t, sam, own), "inside: %s", c.pattern)
			}
			assert.Regexp(t, "^403 ", answerTo(t, sam, http.MethodPost, "/v1/commands/both:acme-2/retry", "{}"), "a retry would pass the waves of others")
		})
	}
}

func TestNewOwnerReadsNothingOfTheOld(t *testing.T) {
	t.Parallel()
	r := start(t)
	r.customer(t, "rival", 1)
	named := api.Selector{Agents: []string{"rival-2"}}
	old := r.as(api.OperatorAdmin, "secret-admin", &api.Selector{Labels: map[string]string{"customer": "rival"}})
	require.NoError(t, old.Do(t.Context(), http.MethodPost, "/v1/rollouts", api.CreateRolloutRequest{ID: "secret", Kind: api.KindScan, Selector: named}, nil))
	require.Regexp(t, "^200 ", answerTo(t, old, http.MethodPatch, "/v1/settings", `{"layer":"agent:rival-2","values":{"poll.idle":"3m"}}`))
	r.do("/v1/rollouts", api.CreateRolloutRequest{ID: "named", Kind: api.KindScan, Selector: named, Reason: "secret"}, nil)
	r.do("/v1/acceptances", api.AcceptRequest{Packages: []string{"x"}, Selector: named, Reason: "secret", Until: time.Now().Add(time.Hour)}, nil)
	r.do("/v1/rollouts", api.CreateRolloutRequest{ID: "secret-past", Kind: api.KindScan, Selector: named}, nil)
	require.Regexp(t, "^200 ", answerTo(t, r.operator, http.MethodPost, "/v1/commands/secret-past:rival-2/cancel", ""))
	r.publishesAs(sampleArtifact(api.PatchesArtifact, "secret-set", 2), state.Metadata{Version: 2}, api.TargetCustom{ApprovedFor: &named})
	earlier := time.Now().Add(-time.Second)

	acme := map[string]string{"customer": "acme"}
	require.NoError(t, r.operator.Do(t.Context(), http.MethodPatch, "/v1/agents/rival-2/labels", api.LabelRequest{Set: acme}, nil))
	sam := r.as(api.OperatorAdmin, "sam", &api.Selector{Labels: acme})
	for _, path := range []string{"rollouts", "rollouts/named", "commands", "acceptances", "settings", "settings/history", "tokens", "agents/rival-2/history", "report?format=csv", "artifacts"} {
		answer := answerTo(t, sam, http.MethodGet, "/v1/"+path, "")
		assert.Regexp(t, "^200 ", answer, path)
		assert.NotRegexp(t, `secret|"rival"|rival-app`, answer, path)
	}
	assert.Regexp(t, "^404 ", answerTo(t, sam, http.MethodGet, "/v1/commands/secret-past:rival-2", ""))
	v := view.Of(web.WithScope(t.Context(), &api.Selector{Labels: acme}), r.node.replica)
	poll := &api.Presence{AgentID: "rival-2", Machine: api.Machine{Labels: map[string]string{"customer": "rival"}}}
	assert.Equal(t, "(withheld)", v.Presence(poll).Machine.Labels["customer"])
	assert.Equal(t, "rival", poll.Machine.Labels["customer"], "the node still needs it")
	poll.Machine.Labels = acme
	assert.Equal(t, acme, v.Presence(poll).Machine.Labels)
	assert.True(t, v.Hides(api.LogLine{Source: "rival-2", At: earlier}))
	assert.False(t, v.Hides(api.LogLine{Source: "rival-2", At: time.Now().Add(time.Second)}))
}

func sampleArtifact(name, version string, n int64) api.Artifact {
	return api.Artifact{Name: name, Version: version, Length: 1000, SHA256: strings.Repeat("a", 64), InfoHash: fmt.Sprintf("%040d", n), PieceLength: 1 << 16}
}

func TestVersionsApprovedForOthersAreHidden(t *testing.T) {
	t.Parallel()
	r := start(t)
	r.customer(t, "acme", 1)
	acme := api.Selector{Labels: map[string]string{"customer": "acme"}}
	r.publishesAs(sampleArtifact("ours", "1", 2), state.Metadata{Version: 2}, api.TargetCustom{ApprovedFor: &acme})
	r.publishesAs(sampleArtifact("theirs", "1", 3), state.Metadata{Version: 3}, api.TargetCustom{ApprovedFor: &api.Selector{Regions: []string{"far"}}})
	viewer := r.as(api.OperatorViewer, "vera", &acme)
	listed := func() string { return answerTo(t, viewer, http.MethodGet, "/v1/artifacts", "") }
	require.Contains(t, listed(), "ours")
	require.NotContains(t, listed(), "theirs")
	r.do("/v1/rollouts", api.CreateRolloutRequest{ID: "anyway", Kind: api.KindInstall, Artifact: "theirs", Version: "1", Selector: acme}, nil)
	require.Contains(t, listed(), "theirs")
}

func TestEarlierSetsOfOthersAreHidden(t *testing.T) {
	t.Parallel()
	r := start(t)
	r.customer(t, "acme", 1)
	r.customer(t, "rival", 2)
	r.publishes(sampleArtifact(api.PatchesArtifact, "old", 3), state.Metadata{Version: 3})
	acme := web.WithScope(t.Context(), &api.Selector{Labels: map[string]string{"customer": "acme"}})
	require.True(t, r.node.metadata.Visible(acme)(api.PatchesArtifact, "old"), "nothing tells whose it is")
	rival := api.Selector{Labels: map[string]string{"customer": "rival"}}
	r.do("/v1/rollouts", api.CreateRolloutRequest{ID: "old", Kind: api.KindInstall, Artifact: api.PatchesArtifact, Version: "old", Selector: rival}, nil)
	require.False(t, r.node.metadata.Visible(acme)(api.PatchesArtifact, "old"))
	require.True(t, r.node.metadata.Usable(acme)(api.PatchesArtifact, "old"))
}
