package node

import (
	"fmt"
	"io"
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
	"redflag/trust/pki"
)

// closedRoutes are closed to an operator who reads within a scope. A new route belongs here or in samples.
var closedRoutes = []string{
	"GET /metrics", "POST /v1/agents/{id}/admit",
	"GET /v1/artifacts/{name}/{version}/files",
	"GET /v1/artifacts/{name}/{version}/torrent", "GET /v1/audit", "GET /v1/ca", "POST /v1/ca/advance", "POST /v1/ca/rotate",
	"GET /v1/cluster/health", "POST /v1/deltas/forecast",
	"GET /v1/metrics/updates", "GET /v1/mirror", "GET /v1/mirror/check", "POST /v1/mirror/check", "POST /v1/mirror/contents",
	"GET /v1/mirror/contents/{sha256}", "POST /v1/mirror/fetch", "GET /v1/mirror/origins", "GET /v1/nodes", "DELETE /v1/nodes/{id}",
	"GET /v1/nodes/{id}/theft", "GET /v1/operators", "POST /v1/operators", "POST /v1/operators/{id}/extend", "DELETE /v1/operators/{id}",
	"GET /v1/pool", "GET /v1/pool/tasks",
	"POST /v1/pool/tasks", "GET /v1/providers", "DELETE /v1/providers/{name}", "PUT /v1/providers/{name}", "GET /v1/regions",
	"GET /v1/rollouts/{id}/files", "GET /v1/rollouts/{id}/swarm", "POST /v1/sealing-key/rotate",
	"GET /v1/snapshot", "GET /v1/swarm/{hash}/data",
	"GET /v1/targets/{name}/{file}", "GET /v1/trust", "PUT /v1/trust", "PUT /v1/trust/roles/{role}",
	"POST /v1/trust/online-key", "GET /v1/tuf/{file}", "GET /v1/unknown-agents",
	"GET /v1/patchsets/days", "POST /v1/patchsets/days/{id}/seen", "PUT /v1/policies/{name}/report",
	"GET /v1/policies/{name}", "POST /v1/policies/{name}/pause", "POST /v1/policies/{name}/resume", "DELETE /v1/policies/{name}",
}

// samples has the requests for each route that is open. @ stands for the name of a customer.
var samples = map[string][]string{
	"GET /v1/operators/self":           {""},
	"POST /v1/operators/self/upgrade":  {""},
	"DELETE /v1/sign-in":               {""},
	"GET /v1/agents":                   {"", "?limit=1", "?search=@", "?select=customer%3D@", "?select=agent:@-1", "?select=agent:@-11", "?select=site%3Dhq", "?select=@-kind%3Dx", "?differing=true", "?silent=true", "?caps=true"},
	"GET /v1/agent-counts":             {"", "?select=customer%3D@"},
	"GET /v1/agent-readiness":          {"", "?select=customer%3D@"},
	"GET /v1/agent-updates":            {"", "?select=customer%3D@"},
	"GET /v1/agents/{id}":              {"/v1/agents/@-1"},
	"GET /v1/agents/{id}/desired":      {"/v1/agents/@-1/desired"},
	"GET /v1/agents/{id}/history":      {"/v1/agents/@-1/history"},
	"GET /v1/desired":                  {""},
	"GET /v1/compliance":               {"", "?by=label:customer", "?by=label:site", "?by=region", "?select=customer%3D@"},
	"GET /v1/report":                   {"?format=html", "?format=csv", "?format=csv&select=customer%3D@"},
	"GET /v1/acceptances":              {""},
	"GET /v1/patchsets":                {""},
	"GET /v1/exclusions":               {"", "?select=customer%3D@"},
	"GET /v1/patchsets/blocks":         {"", "?select=customer%3D@"},
	"GET /v1/policies":                 {"", "?select=customer%3D@"},
	"GET /v1/packages":                 {"", "?name=lib@"},
	"GET /v1/packages/agents":          {"?name=lib@", "?name=openssl"},
	"GET /v1/patches":                  {"", "?package=lib@"},
	"GET /v1/patches/agents":           {"?package=lib@", "?package=openssl"},
	"GET /v1/sites":                    {""},
	"GET /v1/sites/{name}":             {"/v1/sites/@-shop", "/v1/sites/hq"},
	"GET /v1/events":                   {""},
	"GET /v1/events.atom":              {""},
	"GET /v1/events/{id}":              {"/v1/events/#@"},
	"GET /v1/settings":                 {"", "?agent=@-1", "?node=n1"},
	"GET /v1/settings/explain":         {"?agent=@-1&key=poll.idle", "?node=n1&key=poll.idle"},
	"GET /v1/windows":                  {"?windows=02:00-05:00+local"},
	"GET /v1/logs":                     {"", "?agent=@-1", "?node=n1", "?grep=@"},
	"GET /v1/price":                    {"?kind=scan", "?artifact=@-app&version=1", "?kind=scan&select=customer%3D@"},
	"GET /v1/upcoming":                 {"", "?select=customer%3D@"},
	"GET /v1/rollouts":                 {"", "?limit=1"},
	"GET /v1/rollouts/{id}":            {"/v1/rollouts/@-install", "/v1/rollouts/@-failed", "/v1/rollouts/both"},
	"GET /v1/commands":                 {"", "?rollout=both", "?rollout=@-failed", "?agent=@-1", "?failed=true", "?artifact=@-app"},
	"GET /v1/commands/{id}":            {"/v1/commands/@-failed:@-1", "/v1/commands/both:@-2"},
	"GET /v1/tokens":                   {""},
	"GET /v1/settings/history":         {""},
	"GET /v1/patchsets/files/{sha256}": {"/v1/patchsets/files/unknown"},
	"GET /v1/images":                   {"", "?image=example.org/@"},
	"POST /v1/artifacts":               {`/v1/artifacts {"name":"@-app","version":"1","role":"@"}`},
	"PUT /v1/uploads/{sha256}":         {"/v1/uploads/@ x"},
	"GET /v1/payloads/{sha256}":        {"/v1/payloads/unpublished"},
	"GET /v1/trust/roles/{role}":       {"/v1/trust/roles/unpublished"},
	"GET /v1/artifacts":                {""},
	"POST /v1/rollouts":                {`/v1/rollouts {"id":"new","kind":"scan","selector":{"agents":["@-1"]}}`},
	"POST /v1/rollouts/{id}/cancel":    {"/v1/rollouts/@-install/cancel"},
	"POST /v1/rollouts/{id}/pause":     {"/v1/rollouts/@-install/pause {}"},
	"POST /v1/rollouts/{id}/resume":    {"/v1/rollouts/@-install/resume {}"},
	"POST /v1/rollouts/{id}/rollback":  {`/v1/rollouts/@-install/rollback {"id":"back"}`},
	"POST /v1/rollouts/{id}/retry":     {`/v1/rollouts/@-failed/retry {"id":"again"}`},
	"POST /v1/commands/{id}/cancel":    {"/v1/commands/both:@-2/cancel"},
	"POST /v1/commands/{id}/retry":     {`/v1/commands/@-failed:@-1/retry {"id":"again"}`},
	"DELETE /v1/desired/{id}":          {"/v1/desired/@-install"},
}

// customer gives a customer machines, with all that machines leave behind. Every name and text has the customer's name.
// It also returns the ID of an event.
func (r *running) customer(t *testing.T, name string, version int64) (machines []*member, event uint64) {
	t.Helper()
	scope := api.Selector{Labels: map[string]string{"customer": name}}
	for i, site := range []string{name + "-shop", name + "-shop", name + "-depot"} {
		token := agentToken
		token.Labels = map[string]string{"customer": name, "site": site, name + "-kind": "x"}
		m := &member{running: r, id: fmt.Sprint(name, "-", i+1)}
		creds, err := r.enrol(m.id, r.token(token))
		require.NoError(t, err)
		m.client, machines = r.meshClient(creds.NodeClientTLS(pki.ALPNHTTP)), append(machines, m)
		m.poll(api.PollRequest{Activity: api.ActivityIdle, Link: &api.Link{Meter: api.LinkMeter{Epoch: 1}}})
		r.order(m.id+"-scan", api.Plan{}, m.id)
		m.awaitCommand()
		require.Nil(t, m.sends(api.Report{ID: "s", CommandID: api.CommandID(m.id+"-scan", m.id), State: api.StateSucceeded, At: time.Now(), Inventory: &api.Inventory{
			At: time.Now(), Refreshed: time.Now(), Manager: "apt", Pending: 2, Security: 2, Reboot: name,
			Images:  []api.MachineImage{{Name: "example.org/" + name + ":1", Digest: "sha256:" + strings.Repeat("a", 64)}},
			Updates: []api.PackageUpdate{{Name: "lib" + name, Installed: "1", Candidate: "2", Security: true}, {Name: "openssl", Installed: "3", Candidate: "4", Security: true}},
		}}))
		installed := api.PackageLines{}
		for _, p := range []string{"lib" + name, "openssl"} {
			installed = append(installed, api.Package{Kind: "deb", Name: p, Version: "1", Arch: "amd64"}.Line())
		}
		require.NoError(t, m.client.Do(t.Context(), http.MethodPost, "/v1/inventory", installed.Report(nil), nil))
	}
	first := machines[0]
	r.do("/v1/rollouts", api.CreateRolloutRequest{ID: name + "-failed", Kind: api.KindScan, Selector: api.Selector{Agents: []string{first.id}}, Reason: "for " + name}, nil)
	first.fails(name + "-failed")
	r.publishesFor(api.Artifact{
		Name: name + "-app", Version: "1", Length: 1000, SHA256: strings.Repeat("a", 64), InfoHash: strings.Repeat(fmt.Sprint(version), 40), PieceLength: 1 << 16,
	}, state.Metadata{Version: version}, &api.TargetFor{Labels: scope.Labels})
	r.do("/v1/rollouts", api.CreateRolloutRequest{ID: name + "-install", Kind: api.KindInstall, Artifact: name + "-app", Version: "1", Selector: scope}, nil)
	r.do("/v1/acceptances", api.AcceptRequest{Packages: []string{"lib" + name}, Selector: scope, Reason: name + " says so", Until: time.Now().Add(time.Hour)}, nil)
	_, err := r.patch(api.SettingsChange{Values: map[api.SettingKey]string{api.SettingPollIdle: "2m"}, Layer: layer(t, "agent:"+first.id)})
	require.NoError(t, err)
	require.True(t, eventually(func() bool {
		var list api.EventList
		require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, "/v1/events", nil, &list))
		for _, e := range list.Items {
			if e.Rollout == name+"-failed" {
				event = e.ID
			}
		}
		return event != 0
	}))
	return machines, event
}

// moving matches what differs between two answers without telling anything: times, and positions in logs.
var moving = regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:[\d.]+)?|"(seq|version|index|correlation_id)":("\w+"|\d+)|\b\d+s\b`)

// walk returns the status and body of the answers to all samples about a customer. Only reads are sent for the reader's own.
func walk(t *testing.T, as *api.Client, about string, event uint64, own bool) map[string]string {
	t.Helper()
	answers := map[string]string{}
	for pattern, list := range samples {
		method, path, _ := strings.Cut(pattern, " ")
		for _, sample := range list {
			if method != http.MethodGet && (own || sample == "") {
				continue
			}
			if !strings.HasPrefix(sample, "/") {
				sample = path + sample
			}
			sample = strings.NewReplacer("#@", fmt.Sprint(event), "@", about).Replace(sample)
			target, body, _ := strings.Cut(sample, " ")
			answers[method+" "+sample] = moving.ReplaceAllString(answerTo(t, as, method, target, body), "…")
		}
	}
	return answers
}

func answerTo(t *testing.T, as *api.Client, method, target, body string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, as.Servers[0]+target, strings.NewReader(body))
	require.NoError(t, err)
	as.Key.Authorize(req, []byte(body), time.Now())
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return fmt.Sprint(resp.StatusCode, " ", string(b), resp.Header.Values(api.HeaderWarning))
}

// No answer for one customer names the other, or changes when the other's machines are added.
func TestCustomersSeeOnlyTheirOwn(t *testing.T) {
	t.Parallel()
	r := start(t)
	scope := api.Selector{Labels: map[string]string{"customer": "acme"}}
	acme := r.create(api.CreateOperatorRequest{ID: "sam", Role: api.OperatorAdmin, Scope: &scope, TTL: api.Duration(time.Hour)})
	for _, route := range r.node.routes() {
		if route.Caller <= web.Anybody {
			continue
		}
		require.Equal(t, route.Sight == web.Closed, slices.Contains(closedRoutes, route.Pattern), "decide what %s shows within a scope", route.Pattern)
		require.Equal(t, route.Sight != web.Closed, len(samples[route.Pattern]) > 0 || openToScopes(route.Pattern), "%s is open, and needs a sample", route.Pattern)
		if method, path, _ := strings.Cut(route.Pattern, " "); route.Sight == web.Closed {
			require.Regexp(t, "^403 ", answerTo(t, acme, method, routeWildcard.ReplaceAllString(path, "x"), ""), route.Pattern)
		}
	}

	own, event := r.customer(t, "acme", 1)
	alone := walk(t, acme, "acme", event, true)
	for request, answer := range alone {
		if !regexp.MustCompile(`both|hq|unpublished|files/unknown|acme-11|node=n1`).MatchString(request) {
			assert.Regexp(t, "^200 ", answer, request)
		}
	}
	unknown := walk(t, acme, "rival", 1000, false)
	_, other := r.customer(t, "rival", 2)
	for request, answer := range walk(t, acme, "acme", event, true) {
		assert.Equal(t, alone[request], answer, request)
	}
	for request, answer := range walk(t, acme, "rival", other, false) {
		if before, same := unknown[request]; same {
			assert.Equal(t, before, answer, "%s tells that it exists", request)
			assert.Regexp(t, "^GET |^[A-Z]+ 40[034] ", strings.Fields(request)[0]+" "+answer)
		} else {
			assert.Regexp(t, "^404 ", answer, request)
		}
	}

	// Now they share a site, an acceptance and a rollout, which is paused because of the other.
	both := api.Selector{Labels: map[string]string{"customer": "acme,rival"}}
	for _, id := range []string{"acme-3", "rival-3"} {
		require.NoError(t, r.operator.Do(t.Context(), http.MethodPatch, "/v1/agents/"+id+"/labels", api.LabelRequest{Set: map[string]string{"site": "hq"}}, nil))
	}
	r.do("/v1/acceptances", api.AcceptRequest{Packages: []string{"openssl"}, Selector: both, Reason: "rival says so", Until: time.Now().Add(time.Hour)}, nil)
	r.do("/v1/acceptances", api.AcceptRequest{Packages: []string{"driver"}, Selector: both, Reason: "rival says so", Exclude: true}, nil)
	r.do("/v1/rollouts", api.CreateRolloutRequest{ID: "both", Kind: api.KindScan, Selector: both, Reason: "for rival", Plan: api.Plan{PerSite: 1}}, nil)
	r.do("/v1/rollouts/both/pause", map[string]string{"reason": "rival is down"}, nil)
	for i, reason := range []string{ // as released agents repeat them
		"it runs a voting node, and the voting node rival is not up", "rival-3 of site hq has the turn", "the rollout is paused: rival is down",
	} {
		m := own[i]
		m.poll(api.PollRequest{Progress: []api.Progress{{CommandID: "both:" + m.id, Phase: api.PhaseWaiting, Waiting: reason}}})
		line := fmt.Appendf(nil, `{"command":"both:%s","reason":%q}`, m.id, reason)
		require.True(t, view.Of(web.WithScope(t.Context(), &scope), r.node.replica).Hides(api.LogLine{Source: m.id, Line: line}))
	}
	for request, answer := range walk(t, acme, "acme", event, true) {
		assert.NotContains(t, answer, "rival", request)
	}
	var shared api.Rollout
	require.NoError(t, acme.Do(t.Context(), http.MethodGet, "/v1/rollouts/both", nil, &shared))
	require.Equal(t, 3, shared.Agents)
	require.True(t, shared.Partial)
	require.Regexp(t, "^403 ", answerTo(t, acme, http.MethodPost, "/v1/rollouts/both/resume", "{}"))
	for _, steer := range []string{"acme-install/pause {}", "acme-install/resume {}", `acme-failed/retry {"id":"again"}`, `acme-install/rollback {"id":"back"}`} {
		path, body, _ := strings.Cut(steer, " ")
		require.Regexp(t, "^20", answerTo(t, acme, http.MethodPost, "/v1/rollouts/"+path, body))
	}
}
