package node

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
	"redflag/node/replica"
)

const day = 24 * time.Hour

// check returns the present result of one health check.
func (r *running) check(name string) api.Check {
	r.t.Helper()
	for _, c := range r.node.health.Report().Checks {
		if c.Name == name {
			return c
		}
	}
	return api.Check{}
}

// becomes waits until a health check has a status.
func (r *running) becomes(name string, want api.Status) api.Check {
	r.t.Helper()
	return r.says(name, want, "")
}

// says waits until a health check has a status and its detail contains text. On a busy machine the
// check may have the status for another reason first.
func (r *running) says(name string, want api.Status, text string) api.Check {
	r.t.Helper()
	var c api.Check
	if !eventually(func() bool { c = r.check(name); return c.Status == want && strings.Contains(c.Detail, text) }) {
		require.Failf(r.t, "the check does not change", "%s of %s is %s (%s), not %s (%s)", name, r.node.cfg.ID, c.Status, c.Detail, want, text)
	}
	if want == api.StatusOK {
		require.Empty(r.t, c.Advice)
	} else {
		require.NotEmpty(r.t, c.Advice, "it must say what to do")
	}
	require.NotZero(r.t, c.Since)
	return c
}

func eventually(ok func() bool) bool {
	for end := time.Now().Add(testwait.Patience); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if ok() {
			return true
		}
	}
	return false
}

func (r *running) set(values map[api.SettingKey]string) {
	r.t.Helper()
	_, err := r.patch(api.SettingsChange{Values: values})
	require.NoError(r.t, err)
}

// lockedLog is a log that can be read while it is written.
type lockedLog struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *lockedLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *lockedLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// skewedClock is a clock with an offset that a test can change.
type skewedClock struct{ by atomic.Int64 }

func (c *skewedClock) now() time.Time { return time.Now().Add(time.Duration(c.by.Load())) }

// The checks have the names in api.HealthChecks, and a setting each that turns them off.
func TestHealthChecksAreTheDocumentedOnes(t *testing.T) {
	t.Parallel()
	r := start(t)
	var names []string
	for _, c := range r.node.health.Report().Checks {
		names = append(names, c.Name)
	}
	require.Equal(t, api.HealthChecks, names)
	r.set(map[api.SettingKey]string{api.HealthSwitch("queue"): "false"})
	require.True(t, eventually(func() bool { return r.check("queue").Name == "" }), "a check can be switched off")
	require.True(t, eventually(func() bool { return r.node.health.Report().Status == api.StatusOK }), "a new node is healthy")
}

func TestHealthSeesAnExpiredCertificate(t *testing.T) {
	t.Parallel()
	clock := &skewedClock{}
	r := startWith(t, func(c *Config) { c.Clock = clock.now })
	r.becomes("certificates", api.StatusOK)
	clock.by.Store(int64(replica.CertificateLife(api.Settings{}) - 24*time.Hour))
	c := r.becomes("certificates", api.StatusWarn)
	require.Contains(t, c.Detail, "this node's certificate expires in")
	clock.by.Store(int64(replica.CertificateLife(api.Settings{}) + time.Hour))
	c = r.becomes("certificates", api.StatusCritical)
	require.Contains(t, c.Detail, "this node's certificate expired")
	require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, "/v1/health", nil, nil), "the load balancer may still use the node")
	clock.by.Store(0)
	r.becomes("certificates", api.StatusOK)
}

// The health check warns 30, 7 and 1 day before the CA expires, and the node logs each of the
// three warnings once.
func TestExpiryAlarms(t *testing.T) {
	t.Parallel()
	clock := &skewedClock{}
	var logs lockedLog
	r := startWith(t, func(c *Config) {
		c.Clock = clock.now
		c.Logger = hclog.New(&hclog.LoggerOptions{Output: &logs, JSONFormat: true})
	})
	r.becomes("certificates", api.StatusOK)
	health := r.node.health.Report()
	require.Equal(t, "the cluster's CA", health.Expiries[0].What)
	end := health.Expiries[0].At
	for _, step := range []struct {
		before time.Duration
		logged int
	}{{31 * day, 0}, {29 * day, 1}, {8 * day, 1}, {6 * day, 2}, {day / 2, 3}, {-day, 3}} {
		clock.by.Store(int64(time.Until(end) - step.before))
		f := r.check("certificates")
		if step.before < 30*day {
			require.Contains(t, f.Detail, "the cluster's CA expire")
		}
		require.Equal(t, step.logged, strings.Count(logs.String(), `"expires soon"`), "%s before", step.before)
	}
	require.Contains(t, logs.String(), `"days":7`)
	require.Contains(t, logs.String(), `"next":"redflag ca rotate"`)
}

// When the key of the last admin expires, nobody can create another admin.
func TestExpiryOfTheLastAdmin(t *testing.T) {
	t.Parallel()
	clock := &skewedClock{}
	r := startWith(t, func(c *Config) { c.Clock = clock.now })
	admin := func(id string, ttl time.Duration) *api.Client {
		t.Helper()
		return r.create(api.CreateOperatorRequest{ID: id, Role: api.OperatorAdmin, TTL: api.Duration(ttl)})
	}
	admin("ada", 10*day)
	otto := admin("otto", 60*day+time.Hour)
	require.NotContains(t, r.check("certificates").Detail, "admin")
	require.NoError(t, otto.Do(t.Context(), http.MethodDelete, "/v1/operators/"+api.Founder, nil, nil))
	require.NotContains(t, r.check("certificates").Detail, "admin", "the key is new")
	clock.by.Store(int64(40*day + 2*time.Hour))
	f := r.check("certificates")
	require.Contains(t, f.Detail, "the last admin's key (otto) expires in 19 days")
}

// Programs with an API token fail when it expires. The health check warns before that.
func TestExpiryOfAnAPIToken(t *testing.T) {
	t.Parallel()
	clock := &skewedClock{}
	r := startWith(t, func(c *Config) { c.Clock = clock.now })
	r.create(api.CreateOperatorRequest{ID: "prometheus", Role: api.OperatorViewer, TTL: api.Duration(60 * day), Token: true})
	require.Equal(t, api.StatusOK, r.check("certificates").Status)
	clock.by.Store(int64(55 * day))
	require.Contains(t, r.check("certificates").Detail, "the API token of prometheus expires")
}

func TestExpiredCredentialHidesNoOtherAdvice(t *testing.T) {
	t.Parallel()
	clock := &skewedClock{}
	r := startWith(t, func(c *Config) { c.Clock = clock.now })
	r.create(api.CreateOperatorRequest{ID: "former", Role: api.OperatorViewer, TTL: api.Duration(29 * day)})
	r.create(api.CreateOperatorRequest{ID: "timer", Role: api.OperatorRuns, TTL: api.Duration(33 * day)})
	clock.by.Store(int64(30 * day))
	f := r.check("certificates")
	require.Contains(t, f.Detail, "the key of former expired")
	require.NotContains(t, f.Advice, "former")
}

// Scheduled backups need an admin's key, which expires like every other. The health check warns
// before that, also while there are other admins.
func TestExpiryOfAKey(t *testing.T) {
	t.Parallel()
	clock := &skewedClock{}
	r := startWith(t, func(c *Config) { c.Clock = clock.now })
	r.create(api.CreateOperatorRequest{ID: "backup", Role: api.OperatorAdmin, TTL: api.Duration(30 * day)})
	require.Equal(t, api.StatusOK, r.check("certificates").Status)
	clock.by.Store(int64(25 * day))
	require.Contains(t, r.check("certificates").Detail, "the key of backup expires")
}

// The disk check fails if free space is below the setting, and if a write fails.
func TestHealthSeesDiskTrouble(t *testing.T) {
	t.Parallel()
	r := start(t)
	r.becomes("disk", api.StatusOK)
	r.set(map[api.SettingKey]string{api.SettingHealthDiskFree: "1TiB"})
	before := r.becomes("disk", api.StatusCritical)
	resp, err := http.Get(r.operator.Servers[0] + "/v1/health")
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusServiceUnavailable, resp.StatusCode)
	require.Equal(t, before.Since, r.check("disk").Since, "Since changes with the status only")
	r.set(map[api.SettingKey]string{api.SettingHealthDiskFree: ""})
	r.becomes("disk", api.StatusOK)

	probe := r.node.replica.Path("health.probe")
	require.True(t, eventually(func() bool { // the node may write the file again between the two steps
		return os.RemoveAll(probe) == nil && os.MkdirAll(filepath.Join(probe, "x"), 0o700) == nil
	}), "a directory makes the rename at the end of the write fail")
	r.becomes("disk", api.StatusCritical)
	require.NoError(t, os.RemoveAll(probe))
	r.becomes("disk", api.StatusOK)
}

// Of three nodes, one has a wrong clock and another configuration and then stops, and one has
// another version. It runs alone: under the race detector, the nodes of seven other tests would
// take the processor from its elections.
func TestHealthSeesTheOthers(t *testing.T) {
	tier.CI(t, "waits for three nodes to lose their leader and elect another")
	n1 := startWith(t, patient)
	clock := &skewedClock{}
	// Both return at their addresses: without a leader a node cannot announce a new one.
	n2 := n1.join("n2", func(c *Config) { c.Clock, c.RaftTimeout, c.MeshListen = clock.now, 6*time.Second, testport.Addr(t) })
	n3 := n1.join("n3", func(c *Config) { patient(c); c.Version, c.MeshListen = "v2", testport.Addr(t) })

	for _, n := range []*running{n1, n2, n3} {
		n.becomes("clock", api.StatusOK)
		n.says("version", api.StatusWarn, "v2 on n3")
	}
	n1.says("config", api.StatusWarn, "n2 with 6s")
	clock.by.Store(int64(3 * time.Second))
	n2.becomes("clock", api.StatusWarn)
	n1.becomes("clock", api.StatusOK) // only the node with the wrong clock warns
	clock.by.Store(0)
	n2.becomes("clock", api.StatusOK)

	n1.set(map[api.SettingKey]string{api.SettingClusterRaftTimeout: "5s"})
	n2.says("config", api.StatusCritical, "the cluster wants 5s")
	n2.stop()
	terms, err := os.ReadFile(n2.node.cfg.path("voting.json"))
	require.NoError(t, err)
	require.Contains(t, string(terms), `"5s"`, "it knows this also if no other node answers in time")
	n1.says("gossip", api.StatusWarn, "n2")
	n1.says("raft", api.StatusWarn, "2 of 3 voters")

	// With the wrong Raft timeout the node refuses to start, and says so in the validation.
	refused, err := New(n2.node.cfg)
	require.NoError(t, err)
	err = refused.Run(t.Context())
	require.ErrorContains(t, err, "does not vote with --raft-timeout 6s")
	require.Equal(t, api.StatusCritical, worst(ValidateConfig(t.Context(), n2.node.cfg)))
	corrected := n2.node.cfg
	patient(&corrected)
	require.NotEqual(t, api.StatusCritical, worst(ValidateConfig(t.Context(), corrected)))
	n3.stop()
	n1.says("raft", api.StatusCritical, "no leader")
	require.False(t, n1.node.health.Report().Serving)
	n1.says("raft", api.StatusCritical, "quorum")
	anyNode := &api.Client{Servers: []string{n1.api, n2.api, n3.api}, Key: n1.operator.Key}
	err = anyNode.Do(t.Context(), http.MethodPost, "/v1/tokens", agentToken, nil)
	require.Equal(t, api.CodeUnavailable, api.CodeOf(err))
	require.ErrorContains(t, err, "the quorum is lost, or this node is cut off: it reaches 1 of 3 voters, and needs 2")
	require.ErrorContains(t, err, "redflag node recover")

	// Both start again with the right configuration and version.
	upgraded := n3.node.cfg
	upgraded.Version = n1.node.cfg.Version
	run(t, corrected)
	n3 = run(t, upgraded)
	n3.operator = &api.Client{Servers: []string{n3.api}, Key: n1.operator.Key, HTTP: http.DefaultClient}
	for _, name := range []string{"raft", "gossip", "config", "version"} {
		n1.becomes(name, api.StatusOK)
	}
	require.True(t, n1.node.health.Report().Serving)

	require.True(t, eventually(func() bool { // n3 may still be catching up
		var all []api.Health
		return n3.operator.Do(t.Context(), http.MethodGet, "/v1/cluster/health", nil, &all) == nil && len(all) == 3
	}))
}

func TestHealthSeesARegionWithoutANode(t *testing.T) {
	t.Parallel()
	n1 := startWith(t, func(c *Config) { c.Region = "us" })
	n1.set(map[api.SettingKey]string{api.SettingCoordinatorLease: "2s"})
	n1.becomes("regions", api.StatusOK)
	_, err := n1.enrol("a1", n1.token(agentToken))
	require.NoError(t, err)
	c := n1.says("regions", api.StatusWarn, "the region eu, which has no node (n1 stands in)")
	require.Contains(t, c.Advice, "redflag settings set --region eu health.regions.enabled=false")

	checkEU := func(on string) {
		_, err := n1.patch(api.SettingsChange{Layer: layer(t, "region:eu"), Values: map[api.SettingKey]string{api.HealthSwitch("regions"): on}})
		require.NoError(t, err)
	}
	checkEU("false")
	n1.says("regions", api.StatusOK, "accepted without a living node: eu")
	checkEU("true")
	n1.becomes("regions", api.StatusWarn)

	n2 := n1.join("n2", func(c *Config) { c.NonVoter = true })
	n1.becomes("regions", api.StatusOK)
	n2.stop()
	c = n1.says("regions", api.StatusWarn, "none of its nodes is alive (n1 stands in)")
	require.Contains(t, c.Advice, "start n2 again")
}

func TestHealthSeesAMistypedRegion(t *testing.T) {
	t.Parallel()
	r := startWith(t, func(c *Config) { c.Region = "eur" })
	_, err := r.enrol("a1", r.token(agentToken))
	require.NoError(t, err)
	require.Contains(t, r.says("regions", api.StatusWarn, "a typo of eur?").Advice, "redflag agents move a1 eur")
}

func worst(checks []api.Check) api.Status {
	s := api.StatusOK
	for _, c := range checks {
		s = s.Worse(c.Status)
	}
	return s
}

// A joining node with the wrong Raft timeout is refused before it has a vote.
func TestAContradictingNodeDoesNotJoin(t *testing.T) {
	t.Parallel()
	r := start(t)
	r.set(map[api.SettingKey]string{api.SettingClusterRaftTimeout: "200ms"})
	resp := r.token(api.CreateTokenRequest{Kind: api.TokenNode, Seats: 1, TTL: api.Duration(time.Hour)})
	cfg := testConfig(t)
	cfg.ID, cfg.Join, cfg.RaftTimeout = "n2", []string{r.mesh}, time.Second
	cfg.JoinToken = registrationToken(resp)
	cfg.Logger = hclog.NewNullLogger()
	n, err := New(cfg)
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Patience)
	defer cancel()
	require.ErrorContains(t, n.Run(ctx), "the cluster wants 200ms")
	require.Len(t, r.node.replica.Cluster.Status().Voters, 1)
}

// The queue check warns about a rollout whose commands no agent fetches.
func TestHealthSeesTheQueue(t *testing.T) {
	t.Parallel()
	clock := &skewedClock{}
	r := startWith(t, func(c *Config) { c.Clock = clock.now })
	_, err := r.enrol("a1", r.token(agentToken))
	require.NoError(t, err)
	r.becomes("queue", api.StatusOK)
	meta := state.Metadata{Version: 1, Bytes: []byte("{}")}
	r.publishes(api.Artifact{
		Name: "app", Version: "1", Length: 1, SHA256: strings.Repeat("a", 64),
		InfoHash: strings.Repeat("b", 40), PieceLength: 1 << 18, OriginNode: "gone",
	}, meta)
	req := api.CreateRolloutRequest{ID: "r1", Kind: api.KindRollback, Artifact: "app", Selector: api.Selector{All: true}}
	require.NoError(t, r.operator.Do(t.Context(), http.MethodPost, "/v1/rollouts", req, nil))
	r.becomes("queue", api.StatusOK)
	clock.by.Store(int64(25 * time.Hour))
	r.says("queue", api.StatusWarn, "r1")
	require.NoError(t, r.operator.Do(t.Context(), http.MethodPost, "/v1/rollouts/r1/cancel", nil, nil))
	r.becomes("queue", api.StatusOK)
}

// The metadata of a delegated role has the same warnings as the top-level targets, until the
// role is removed.
func TestExpiryOfDelegatedRole(t *testing.T) {
	t.Parallel()
	r := start(t)
	put := func(version int64, ends time.Duration, change func(*metadata.TargetsType)) state.Metadata {
		t.Helper()
		m := metadata.Targets(time.Now().Add(ends).UTC())
		m.Signed.Version = version
		change(&m.Signed)
		b, err := m.ToBytes(false)
		require.NoError(t, err)
		return state.Metadata{Version: version, Bytes: b}
	}
	propose := func(e state.PutTrust) {
		t.Helper()
		update := api.TrustUpdate{Targets: e.Targets.Bytes, Roles: map[string][]byte{}}
		for role, m := range e.Roles {
			update.Roles[role] = m.Bytes
		}
		_, err := r.node.replica.Propose(r.requests(http.MethodPut, "/v1/trust", update), state.TypePutTrust, e)
		require.NoError(t, err)
	}
	delegating := put(1, 90*day, func(s *metadata.TargetsType) {
		s.Delegations = &metadata.Delegations{Keys: map[string]*metadata.Key{}, Roles: []metadata.DelegatedRole{{Name: "app", Threshold: 1, Terminating: true, Paths: []string{"app/*"}}}}
	})
	propose(state.PutTrust{Targets: &delegating, Roles: map[string]state.Metadata{"app": put(1, 20*day, func(*metadata.TargetsType) {})}})
	f := r.check("certificates")
	const ofApp = "app metadata"
	require.Contains(t, f.Detail, "the signed "+ofApp+" expires in 19 days")
	require.Equal(t, "publish anything of it, or: redflag keys renew app", f.Advice)
	none := put(2, 90*day, func(*metadata.TargetsType) {})
	propose(state.PutTrust{Targets: &none})
	require.NotContains(t, r.check("certificates").Detail, ofApp)
	b, ok := r.node.replica.State().TrustFile("1.app.json")
	require.True(t, ok, "the snapshot still lists it")
	require.NotEmpty(t, b)
}
