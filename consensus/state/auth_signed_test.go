package state

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// governed is a cluster in which every change needs an operator's signature. It has the
// agents and the artifact of fleet, and the nodes n1 and n2.
type governed struct {
	*rig
	founder api.OperatorKey
}

func govern(tb testing.TB) *governed {
	tb.Helper()
	g := &governed{fleet(tb), api.NewOperatorKey("c1", api.Founder)}
	g.must(
		token("tn", api.TokenNode, 5, nil),
		firstNode,
		PutNode{Node: api.Node{ID: "n2", Region: "us", MeshAddr: "n2:7420", KeyID: nodeKeys["n2"].id}, TokenID: "tn", TokenSecretHash: digest("tn")},
		InitCluster{ClusterID: "c1", Authorities: []byte("pem"), FounderKey: g.founder.Public()},
		announce("n1", Level), announce("n2", Level),
	)
	require.Equal(tb, Level, g.Level())
	return g
}

// request signs a request with JSON at the time of the log.
func (g *governed) request(key api.OperatorKey, method, path string, in any) api.SignedRequest {
	g.Helper()
	b, err := json.Marshal(in)
	require.NoError(g, err)
	return key.Request(method, path, b, g.now)
}

// proposes applies a change with a signed request.
func (g *governed) proposes(r api.SignedRequest, change body) error {
	g.Helper()
	if e, ok := change.(CreateRollout); ok { // as a node does
		change = e.WithDefaults(g.Level())
	}
	e, err := Sign(r, change)
	require.NoError(g, err)
	e.Node = "n1"
	return g.apply(e).Err()
}

// operator creates an operator and returns its key.
func (g *governed) operator(id string, role api.OperatorRole, scope *api.Selector) api.OperatorKey {
	g.Helper()
	key := api.NewOperatorKey("c1", id)
	ask := api.CreateOperatorRequest{ID: id, Role: role, Scope: scope, TTL: api.Duration(time.Hour), PublicKey: key.Public()}
	require.NoError(g, g.proposes(g.request(g.founder, "POST", "/v1/operators", ask), PutOperator{
		Operator: api.Operator{ID: id, Role: role, Scope: scope, CreatedBy: api.Founder, ExpiresAt: g.now.Add(time.Hour)}, PublicKey: key.Public(),
	}))
	return key
}

// A valid key is only replaced by a request that says so, and the operator's role stays.
func TestRenewedKeys(t *testing.T) {
	g := govern(t)
	ada := g.operator("ada", api.OperatorAdmin, nil)
	require.NoError(t, g.proposes(g.request(ada, "DELETE", "/v1/operators/"+api.Founder, nil), RevokeOperator{api.Founder}))
	next := api.NewOperatorKey("c1", "ada")
	renew := func(role api.OperatorRole, requested, proposed bool) error {
		ask := api.CreateOperatorRequest{ID: "ada", Role: role, TTL: api.Duration(time.Hour), PublicKey: next.Public(), Renew: requested}
		return g.proposes(g.request(ada, "POST", "/v1/operators", ask), PutOperator{
			Operator: api.Operator{ID: "ada", Role: role, CreatedBy: "ada", ExpiresAt: g.now.Add(time.Hour)}, PublicKey: next.Public(), Renew: proposed,
		})
	}
	require.Equal(t, api.CodeConflict, api.CodeOf(renew(api.OperatorAdmin, false, false)))
	require.Equal(t, api.CodeDenied, api.CodeOf(renew(api.OperatorAdmin, false, true)), "a node may not add it")
	require.Equal(t, api.CodeConflict, api.CodeOf(renew(api.OperatorViewer, true, true)), "no admin would be left")
	require.NoError(t, renew(api.OperatorAdmin, true, true))
	require.Equal(t, api.CodeUnauthenticated, api.CodeOf(renew(api.OperatorAdmin, true, true)), "the old key is not valid")
	ada = next
	require.NoError(t, renew(api.OperatorAdmin, true, true), "repeated")
}

// lastAudit returns the newest record of the audit log.
func (g *governed) lastAudit() api.AuditRecord { return g.AuditLogBefore(0, 1)[0] }

// Without a signed request nothing can be changed that an operator decides. The refusal is in
// the audit log.
func TestUnsignedChangesAreRefused(t *testing.T) {
	g := govern(t)
	for _, e := range []body{
		PutOperator{Operator: api.Operator{ID: "eve", Role: api.OperatorAdmin}, SecretHash: digest("eve")},
		RevokeOperator{api.Founder},
		token("t9", api.TokenNode, 5, nil),
		RevokeToken{"t1"},
		EditSettings{Values: map[api.SettingKey]string{api.SettingPollIdle: "1h"}},
		ChangeSettings{Values: map[api.SettingKey]string{api.SettingPollIdle: "1h"}},
		LabelAgent{AgentID: "a1", Set: map[string]string{"role": "till"}},
		rollout("r2", api.Selector{All: true}),
		CancelRollout{"r1"},
		ChangeRollout{ID: "r1", Action: api.RolloutPause},
		CancelCommand{"r1:a1"},
		RemoveNode{ID: "n2"},
		RevokeAgent{ID: "a1"},
		WithdrawAgent{"a1"},
		artifact("app", "2.0.0", 2),
		PutTrust{Root: &Metadata{1, []byte("{}")}},
		PutOnlineKey{Sealed: []byte("key"), Public: []byte("key")},
		ChangeCA{Stage: api.CASpread, Authorities: []byte("pem"), SealedKey: []byte("key")},
	} {
		require.Equal(t, api.CodeDenied, api.CodeOf(g.CheckForwarded("n2", mustEncode(t, e), g.now)), "%T from another node", e)
		require.Equal(t, api.CodeDenied, api.CodeOf(g.apply(e).Err()), "%T in the log", e)
		require.Equal(t, "denied: unsigned change", g.lastAudit().Action)
		require.Equal(t, fmt.Sprintf("permission_denied for entry type %d", e.entryType()), g.lastAudit().Detail, "words may change, and the audit log must not")
	}
	require.Len(t, g.Operators(), 1)
	require.Zero(t, g.Settings().Version)
	require.Nil(t, api.VerifyAudit(g.AuditLog(0, 100)))
}

// A node can change its own address and vote, and not those of others: without their votes, the
// cluster could not even remove it.
func TestNodesChangeOnlyThemselves(t *testing.T) {
	g := govern(t)
	n2, _ := g.Node("n2")
	n2.NonVoter, n2.MeshAddr = true, "n3:7420"
	entry := PutNode{Node: n2}
	require.Nil(t, g.CheckForwarded("n2", mustEncode(t, entry), g.now))
	require.Equal(t, api.CodeDenied, api.CodeOf(g.CheckForwarded("n3", mustEncode(t, entry), g.now)))

	// Any node can pass on an enrolment. It changes nothing if the node is enrolled.
	entry.TokenID, entry.TokenSecretHash = "tn", digest("tn")
	require.Nil(t, g.CheckForwarded("n3", mustEncode(t, entry), g.now))
	g.must(entry)
	got, _ := g.Node("n2")
	require.Equal(t, "n2:7420", got.MeshAddr)
	require.False(t, got.NonVoter)
	entry.Node.Region = "eu"
	g.refuses(api.CodeConflict, entry)
}

// An entry is only applied if it is what an operator has signed, now and for this cluster.
func TestSignatures(t *testing.T) {
	g := govern(t)
	values := map[api.SettingKey]string{api.SettingPollIdle: "30s"}
	ask := api.SettingsChange{Values: values}
	edit := EditSettings{Layer: "cluster", Values: values, By: api.Founder}
	valid := g.request(g.founder, "PATCH", "/v1/settings", ask)
	for name, change := range map[string]func(*api.SignedRequest, *EditSettings){
		"another value": func(_ *api.SignedRequest, e *EditSettings) {
			e.Values = map[api.SettingKey]string{api.SettingPollIdle: "1h"}
		},
		"another layer":    func(_ *api.SignedRequest, e *EditSettings) { e.Layer = "agent:a1" },
		"another author":   func(_ *api.SignedRequest, e *EditSettings) { e.By = "ada" },
		"another body":     func(r *api.SignedRequest, _ *EditSettings) { r.Body = append([]byte(" "), r.Body...) },
		"another path":     func(r *api.SignedRequest, _ *EditSettings) { r.Path = "/v1/settings?x" },
		"another time":     func(r *api.SignedRequest, _ *EditSettings) { r.Time++ },
		"another operator": func(r *api.SignedRequest, _ *EditSettings) { r.Operator = "ada" },
		"another request":  func(r *api.SignedRequest, _ *EditSettings) { *r = g.request(g.founder, "POST", "/v1/ca/rotate", nil) },
		"an old request": func(r *api.SignedRequest, _ *EditSettings) {
			*r = g.founder.Request("PATCH", "/v1/settings", r.Body, g.now.Add(-requestLife-time.Minute))
		},
		"another cluster": func(r *api.SignedRequest, _ *EditSettings) {
			elsewhere := g.founder
			elsewhere.Cluster = "c2"
			*r = elsewhere.Request("PATCH", "/v1/settings", r.Body, g.now)
		},
	} {
		r, e := valid, edit
		change(&r, &e)
		require.Contains(t, []api.Code{api.CodeDenied, api.CodeUnauthenticated}, api.CodeOf(g.proposes(r, e)), name)
		require.Zero(t, g.Settings().Version, name)
	}
	require.NoError(t, g.proposes(valid, edit))
	require.Equal(t, "30s", g.Settings().Get(api.SettingPollIdle))
	rec := g.lastAudit()
	require.Equal(t, []any{api.Founder, "PATCH /v1/settings", "n1", true}, []any{rec.Who, rec.Action, rec.Node, rec.Signed})
}

// A node that has recorded a request cannot repeat it, also if it chooses the time of the log.
func TestRequestsAreCarriedOutOnce(t *testing.T) {
	g := govern(t)
	set := func(value string) (api.SignedRequest, EditSettings) {
		values := map[api.SettingKey]string{api.SettingPollIdle: value}
		return g.request(g.founder, "PATCH", "/v1/settings", api.SettingsChange{Values: values}), EditSettings{Layer: "cluster", Values: values, By: api.Founder}
	}
	then := g.now
	first, edit := set("30s")
	require.NoError(t, g.proposes(first, edit))
	require.NoError(t, g.proposes(set("40s")))
	require.Equal(t, api.CodeConflict, api.CodeOf(g.proposes(first, edit)))

	g.now = g.now.Add(3 * requestLife)
	require.Equal(t, api.CodeUnauthenticated, api.CodeOf(g.proposes(first, edit)), "it is too old")
	require.NoError(t, g.proposes(set("50s")))
	g.now = then
	require.Equal(t, api.CodeConflict, api.CodeOf(g.proposes(first, edit)))
	require.Equal(t, "50s", g.Settings().Get(api.SettingPollIdle))
}

// Roles, scopes and revocations are checked by every node.
func TestOperatorsOnlyDoWhatTheyMay(t *testing.T) {
	g := govern(t)
	otto := g.operator("otto", api.OperatorRuns, nil)
	sam := g.operator("sam", api.OperatorRuns, &api.Selector{Regions: []string{"us"}})
	vera := g.operator("vera", api.OperatorViewer, nil)
	create := func(key api.OperatorKey, id string, s, got api.Selector) error {
		plan := api.Plan{Retries: api.DefaultRetries(), Timeout: api.DefaultTimeout, Expiry: api.DefaultExpiry}
		return g.proposes(g.request(key, "POST", "/v1/rollouts", api.CreateRolloutRequest{ID: id, Kind: api.KindScan, Selector: s}),
			CreateRollout{ID: id, Kind: api.KindScan, Selector: got, Plan: &plan, CreatedBy: key.Operator})
	}
	all, us, eu := api.Selector{All: true}, api.Selector{Regions: []string{"us"}}, api.Selector{Regions: []string{"eu"}}
	require.NoError(t, create(otto, "r2", all, all))
	require.Equal(t, api.CodeDenied, api.CodeOf(create(otto, "r3", us, all)), "the node has widened it")
	require.NoError(t, create(sam, "r3", us, us))
	require.Equal(t, api.CodeDenied, api.CodeOf(create(sam, "r4", eu, eu)), "outside of the scope")
	require.Equal(t, api.CodeDenied, api.CodeOf(create(vera, "r4", all, all)))
	cancel := func(key api.OperatorKey, id string) error {
		return g.proposes(g.request(key, "POST", "/v1/rollouts/"+id+"/cancel", nil), CancelRollout{id})
	}
	require.Equal(t, api.CodeDenied, api.CodeOf(cancel(sam, "r2")), "the rollout has agents outside of the scope")
	require.NoError(t, cancel(sam, "r3"))
	require.Equal(t, api.CodeDenied, api.CodeOf(g.proposes(g.request(otto, "DELETE", "/v1/nodes/n2", nil), RemoveNode{ID: "n2"})), "this is for admins")

	require.NoError(t, g.proposes(g.request(g.founder, "DELETE", "/v1/operators/otto", nil), RevokeOperator{"otto"}))
	require.Equal(t, api.CodeUnauthenticated, api.CodeOf(create(otto, "r5", all, all)))
	g.now = g.now.Add(2 * time.Hour)
	require.Equal(t, api.CodeUnauthenticated, api.CodeOf(create(sam, "r5", us, us)), "the key has expired")
}

// A rollback goes to agents of the rollout that it undoes, and to no others.
func TestRollbackNamesOnlyAgentsOfTheRollout(t *testing.T) {
	g := govern(t)
	eu := api.Selector{Regions: []string{"eu"}}
	install := api.CreateRolloutRequest{ID: "r2", Kind: api.KindInstall, Artifact: "app", Version: "1.0.0", Selector: eu}
	require.NoError(t, g.proposes(g.request(g.founder, "POST", "/v1/rollouts", install), CreateRollout{
		ID: "r2", Kind: install.Kind, Artifact: "app", Version: "1.0.0", Selector: eu, Plan: &api.Plan{}, CreatedBy: api.Founder,
	}))
	ask := func(s, of api.Selector) error {
		members, err := encodeBitmap(g.Machine.index.selectAgents(of))
		require.NoError(t, err)
		return g.proposes(g.request(g.founder, "POST", "/v1/rollouts/r2/rollback", api.RollbackRequest{ID: "back"}), CreateRollout{
			ID: "back", Kind: api.KindRollback, Artifact: "app", Selector: s, RollbackOf: "r2", Members: members,
			Plan: &api.Plan{}, CreatedBy: api.Founder,
		})
	}
	all := api.Selector{All: true}
	require.Equal(t, api.CodeDenied, api.CodeOf(ask(all, eu)), "the node has widened it")
	require.Equal(t, api.CodeConflict, api.CodeOf(ask(eu, all)))
	require.NoError(t, ask(eu, eu))
}

// A retry goes to the agents on which the rollout has failed, however many these are.
func TestRetryNamesOnlyFailed(t *testing.T) {
	g := govern(t)
	g.must(lease("a1", "r1:a1"), report("a1", says("p1", "r1:a1", api.StateSucceeded)))
	g.must(lease("a2", "r1:a2"), report("a2", fails("p1", "r1:a2", api.ErrorInstall)))
	g.now = g.now.Add(time.Duration(api.DefaultExpiry))
	g.must(Tick{}) // a3 and a4 never had the command
	ask := func(s api.Selector, members []byte) error {
		return g.proposes(g.request(g.founder, "POST", "/v1/rollouts/r1/retry", api.RetryRequest{ID: "r2"}), CreateRollout{
			ID: "r2", Kind: api.KindInstall, Artifact: "app", Version: "1.0.0", Selector: s, RetryOf: "r1", Members: members,
			Plan: &api.Plan{}, CreatedBy: api.Founder,
		})
	}
	members, n, err := g.FailedOf("r1")
	require.NoError(t, err)
	require.Equal(t, 3, n)
	all := api.Selector{All: true}
	require.Equal(t, api.CodeDenied, api.CodeOf(ask(all, bitmapOf(0, 1))), "it has succeeded on one")
	require.Equal(t, api.CodeDenied, api.CodeOf(ask(all, nil)))
	require.Equal(t, api.CodeDenied, api.CodeOf(ask(api.Selector{Regions: []string{"eu"}}, members)))
	require.NoError(t, ask(all, members))
	got, _ := g.Rollout("r2")
	require.Equal(t, map[api.State]int{api.StatePending: 3}, got.Counts)
}

// A node cannot store what an operator has signed under another version.
func TestSignedMetadataKeepsItsVersion(t *testing.T) {
	g := govern(t)
	file := []byte(`{"signed":{"version":2}}`)
	put := func(version int64) error {
		return g.proposes(g.request(g.founder, "PUT", "/v1/trust", api.TrustUpdate{Root: file}), PutTrust{Root: &Metadata{version, file}})
	}
	require.Equal(t, api.CodeDenied, api.CodeOf(put(math.MaxInt64)))
	require.NoError(t, put(2))
}

// A version is stored as the operator's targets describe it. A stolen node that could change its hash
// would make the genuine publication fail later.
func TestPublicationFollowsFromTheSignedTargets(t *testing.T) {
	g := govern(t)
	sum, patch := hexDigest("app 2"), hexDigest("patch")
	file := fmt.Appendf(nil, `{"signed":{"version":2,"targets":{
		"app/2.0.0":{"length":9,"hashes":{"sha256":%q},"custom":{"name":"app","version":"2.0.0","info_hash":"ab","piece_length":16}},
		"app/2.0.0~x":{"length":3,"hashes":{"sha256":%q},"custom":{"name":"app","version":"2.0.0","info_hash":"cd","piece_length":16,
			"compact":{"length":2,"info_hash":"01"},
			"coding":{"method":"delta","length":9,"sha256":%[1]q,"from":{"version":"1.0.0","length":8,"sha256":"x"}}}}}}}`, sum, patch)
	a, targets, err := SignedArtifact(file, "app", "2.0.0")
	require.NoError(t, err)
	require.Equal(t, patch, a.Deltas[0].SHA256)
	a.OriginNode = "n1"
	publish := func(change func(*PublishArtifact)) error {
		e := artifact("app", "2.0.0", 2)
		e.Artifact, e.Targets = a, targets
		e.Artifact.Deltas = slices.Clone(a.Deltas)
		change(&e)
		return g.proposes(g.request(g.founder, "POST", "/v1/artifacts", api.PublishRequest{Name: "app", Version: "2.0.0", Targets: file}), e)
	}
	for name, change := range map[string]func(*PublishArtifact){
		"hash":         func(e *PublishArtifact) { e.Artifact.SHA256 = hexDigest("evil") },
		"length":       func(e *PublishArtifact) { e.Artifact.Length++ },
		"info hash":    func(e *PublishArtifact) { e.Artifact.InfoHash = "ef" },
		"piece length": func(e *PublishArtifact) { e.Artifact.PieceLength *= 2 },
		"coding":       func(e *PublishArtifact) { e.Artifact.Coding = &api.Coding{Method: api.CodingZstd} },
		"delta":        func(e *PublishArtifact) { e.Artifact.Deltas[0].SHA256 = sum },
		"compact":      func(e *PublishArtifact) { e.Artifact.Deltas[0].Compact = &api.CompactDelta{Length: 2, InfoHash: "ef"} },
		"origin":       func(e *PublishArtifact) { e.Artifact.OriginNode = "n2" },
		"publisher":    func(e *PublishArtifact) { e.Artifact.PublishedBy = "ada" },
		"version":      func(e *PublishArtifact) { e.Targets.Version++ },
	} {
		require.Equal(t, api.CodeDenied, api.CodeOf(publish(change)), name)
	}
	require.NoError(t, publish(func(*PublishArtifact) {}))
}

// The leader's own changes are limited to what operators have allowed.
func TestLeaderClaims(t *testing.T) {
	g := govern(t)
	g.must(Tick{}, AssignCoordinators{Leases: []CoordinatorLease{{Region: "eu", Node: "n1", For: time.Minute}}})
	set := func(key api.SettingKey, value string) {
		values := map[api.SettingKey]string{key: value}
		require.NoError(t, g.proposes(g.request(g.founder, "PATCH", "/v1/settings", api.SettingsChange{Values: values}),
			EditSettings{Layer: "cluster", Values: values, By: api.Founder}))
	}
	task := func(n int, agent string) CreateRollout {
		return CreateRollout{ID: api.PoolRollout("job", n), Kind: api.KindScan, Selector: api.Selector{Agents: []string{agent}}, Plan: &api.Plan{}}
	}
	set(api.SettingPoolMembers, "region:eu")
	require.Error(t, g.apply(task(1, "a1")).Err(), "nobody has requested the task")
	first := task(1, "a1")
	first.CreatedBy = api.Founder
	require.NoError(t, g.proposes(g.request(g.founder, "POST", "/v1/pool/tasks", api.PoolTaskRequest{ID: "job", Kind: api.KindScan}), first))
	require.Error(t, g.apply(CancelRollout{first.ID}).Err(), "the task is not with another agent")
	require.Error(t, g.apply(task(2, "a4")).Err(), "a4 is not in the pool")
	g.must(task(2, "a2"), CancelRollout{first.ID})

	set(api.SettingRemoveDeadAfter, "1h")
	g.must(RemoveNode{ID: "n2"})
}

// A cluster of an earlier version works as before until each operator who makes changes has a
// key. From then on it accepts no change without a signature.
func TestUpgradeOperators(t *testing.T) {
	r := newRig(t)
	r.must(
		InitCluster{ClusterID: "c1", OperatorTokenHash: digest("founder")},
		firstNode,
		PutOperator{Operator: api.Operator{ID: "ci", Role: api.OperatorRuns, ExpiresAt: epoch.Add(time.Hour)}, SecretHash: digest("ci")},
		PutOperator{Operator: api.Operator{ID: "prometheus", Role: api.OperatorViewer}, SecretHash: digest("prometheus")},
		announce("n1", Level),
		token("t1", api.TokenAgent, 1, nil),
	)
	lacking := func() []string {
		only, lacking := r.RequiresSignatures(r.now)
		require.Equal(t, len(lacking) == 0, only)
		return lacking
	}
	require.Equal(t, []string{api.Founder, "ci"}, lacking())
	key := api.NewOperatorKey("c1", api.Founder)
	upgrade := UpgradeOperator{api.Founder, key.Public()}
	r.must(upgrade, upgrade)
	r.refuses(api.CodeConflict, UpgradeOperator{api.Founder, bob.Public()})
	r.refuses(api.CodeConflict, RevokeOperator{api.Founder})
	require.Equal(t, []string{"ci"}, lacking())
	r.must(token("t2", api.TokenAgent, 1, nil))

	r.now = epoch.Add(2 * time.Hour) // the token of ci has expired
	require.Empty(t, lacking())
	require.Error(t, r.apply(token("t3", api.TokenAgent, 1, nil)).Err())
	r.now = epoch // a stolen leader chooses the time
	require.Error(t, r.apply(token("t3", api.TokenAgent, 1, nil)).Err())
	require.Error(t, r.apply(UpgradeOperator{"ci", bob.Public()}).Err())
	require.Empty(t, lacking())
}

// Each type of entry is either what a node can say, or follows from an operator's request.
func TestEveryEntryHasAnAuthor(t *testing.T) {
	asked := map[EntryType]bool{
		TypeSigned:          true,
		TypeChangeSettings:  true, // only in the log of old clusters
		TypeUpgradeOperator: true, // only before operators have keys
		TypeRecordRestore:   true, // in no log
	}
	for _, r := range requests {
		for typ := range r.entries {
			asked[typ] = true
		}
	}
	for typ := range bodies {
		_, claimed := claims[typ]
		require.True(t, asked[typ] || claimed, "add type %d to the requests or to the claims", typ)
	}
}

// Every request has its own pattern, and findRequest finds it.
func TestFindRequest(t *testing.T) {
	for _, want := range requests {
		method, path, _ := strings.Cut(want.pattern, " ")
		got, _, ok := findRequest(method, path)
		require.True(t, ok, want.pattern)
		require.Equal(t, want.pattern, got.pattern)
	}
	_, id, ok := findRequest("POST", "/v1/commands/r1%3Aa1/cancel?x=1")
	require.True(t, ok)
	require.Equal(t, "r1:a1", id)
	_, _, ok = findRequest("POST", "/v1/nodes")
	require.False(t, ok)
}
