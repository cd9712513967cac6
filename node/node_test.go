package node

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/testing/testwait"
	"redflag/node/identity"
	"redflag/node/replica"
	"redflag/node/web"
	"redflag/trust/pki"
)

// sideBySide is how many tests run at the same time: they wait for nodes more than they work.
const sideBySide = "8"

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", sideBySide) // m.Run parses the command line, which overrides this value
	os.Exit(m.Run())
}

// running is a running node, with a client for its first operator.
type running struct {
	t        testing.TB
	node     *Node
	operator *api.Client
	mesh     string
	api      string
	stop     func()
	targets  []string // those that publishes has listed, in JSON
}

// start bootstraps a cluster of one node, which stops when the test ends. It takes longer than
// replicatest.New: use that if a test needs the replicated state only.
func start(tb testing.TB) *running {
	tb.Helper()
	return startWith(tb, func(*Config) {})
}

// testConfig returns the configuration of a node on loopback.
func testConfig(tb testing.TB) Config {
	tb.Helper()
	cfg := Defaults()
	cfg.ID, cfg.Region, cfg.DataDir = "n1", "eu", tb.TempDir()
	cfg.MeshListen, cfg.APIListen = "127.0.0.1:0", "127.0.0.1:0"
	cfg.RaftTimeout, cfg.Speedup, cfg.Logger = 200*time.Millisecond, 10, hclog.NewNullLogger()
	return cfg
}

// startWith is start with another configuration.
func startWith(tb testing.TB, change func(*Config)) *running {
	tb.Helper()
	cfg := testConfig(tb)
	change(&cfg)
	r := run(tb, cfg)
	var cred identity.Credential
	require.NoError(tb, readJSON(filepath.Join(cfg.DataDir, "operator.json"), &cred))
	r.operator = &api.Client{Servers: cred.Servers, Key: cred.Key, HTTP: http.DefaultClient}
	r.awaitCluster()
	return r
}

// awaitCluster waits until the node has heard from a leader, and the cluster accepts all entries
// of this version.
func (r *running) awaitCluster() {
	r.t.Helper()
	rp := r.node.replica
	require.Eventually(r.t, func() bool { return rp.Cluster.Stale() < replica.MaxStale && rp.State().Level() == state.Level },
		testwait.Patience, 5*time.Millisecond, "%s does not catch up with its cluster", rp.ID)
}

// startWithClock is like start, but also returns a function that sets the leader's clock ahead and waits until
// the replicated state has seen the new time.
func startWithClock(tb testing.TB) (r *running, advance func(time.Duration)) {
	tb.Helper()
	clock := &skewedClock{}
	r = startWith(tb, func(c *Config) { c.leaderClock = clock.now })
	return r, func(d time.Duration) {
		tb.Helper()
		clock.by.Add(int64(d))
		_, err := r.node.replica.Cluster.Propose(tb.Context(), state.TypeTick, state.Tick{})
		require.NoError(tb, err)
	}
}

// patient sets a Raft timeout with which several nodes keep their leader on busy cores: a leader
// steps down after half of it without an answer, and the goroutines of other tests can delay an
// answer by a second. A node that is alone in its cluster cannot lose the leadership, so the
// shorter timeout of testConfig suffices there.
func patient(c *Config) { c.RaftTimeout = 5 * time.Second }

// nonVoter is for the second node of a test that is not about Raft. The first node remains the
// only voter, so it cannot lose the leadership.
func nonVoter(c *Config) { patient(c); c.NonVoter = true }

// run starts a node, which stops when the test ends.
func run(tb testing.TB, cfg Config) *running {
	tb.Helper()
	_ = os.Remove(filepath.Join(cfg.DataDir, "runtime.json")) // of the previous run
	n, err := New(cfg)
	require.NoError(tb, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	r := &running{t: tb, node: n}
	ended := sync.OnceValue(func() error { return <-done })
	r.stop = func() {
		cancel()
		require.NoError(tb, ended())
	}
	tb.Cleanup(r.stop)
	var at identity.Runtime
	require.Eventually(tb, func() bool { return readJSON(filepath.Join(cfg.DataDir, "runtime.json"), &at) == nil },
		testwait.Patience, 10*time.Millisecond)
	r.mesh, r.api = at.Mesh, at.API
	return r
}

// awaitServing waits until the public health is good. The public health comes from the last round of
// checks, which may have run while the node was starting.
func (r *running) awaitServing() {
	r.t.Helper()
	require.True(r.t, eventually(func() bool { return r.operator.Do(r.t.Context(), http.MethodGet, "/v1/health", nil, nil) == nil }))
}

func registrationToken(resp api.CreateTokenResponse) string {
	return pki.RegistrationToken{ID: resp.Token.ID, Secret: resp.Secret, CA: resp.Authority}.Encode()
}

// join starts another node of the cluster and waits until it has caught up and, unless it is a non-voter, votes.
func (r *running) join(id string, change func(*Config)) *running {
	r.t.Helper()
	resp := r.token(api.CreateTokenRequest{Kind: api.TokenNode, Seats: 1, TTL: api.Duration(time.Hour)})
	cfg := testConfig(r.t)
	cfg.ID, cfg.Join = id, []string{r.mesh}
	cfg.JoinToken = registrationToken(resp)
	change(&cfg)
	r.set(map[api.SettingKey]string{api.SettingPromoteAfter: "0s"})
	j := run(r.t, cfg)
	j.operator = &api.Client{Servers: []string{j.api}, Key: r.operator.Key, HTTP: http.DefaultClient}
	require.Eventually(r.t, func() bool {
		return slices.ContainsFunc(r.node.nodes.All(), func(m api.Node) bool { return m.ID == id && m.Voter != cfg.NonVoter && m.Alive })
	}, testwait.Patience, 20*time.Millisecond, "%s does not join", id)
	j.awaitCluster()
	return j
}

func readJSON(path string, into any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, into)
}

// stranger returns a client for the mesh port that has no certificate.
func (r *running) stranger() *api.Client {
	r.t.Helper()
	cluster, _ := r.node.replica.State().Cluster()
	key, err := identity.AuthorityKey(cluster.Authorities)
	require.NoError(r.t, err)
	roots, err := pki.TrustAnchor(key)
	require.NoError(r.t, err)
	return r.meshClient(&tls.Config{RootCAs: roots, ServerName: pki.NodeServerName, MinVersion: tls.VersionTLS13})
}

func (r *running) meshClient(conf *tls.Config) *api.Client {
	tr := &http.Transport{TLSClientConfig: conf}
	r.t.Cleanup(tr.CloseIdleConnections)
	return &api.Client{Servers: []string{"https://" + r.mesh}, HTTP: &http.Client{Transport: tr}}
}

// token creates a registration token.
func (r *running) token(req api.CreateTokenRequest) api.CreateTokenResponse {
	r.t.Helper()
	var resp api.CreateTokenResponse
	r.do("/v1/tokens", req, &resp)
	return resp
}

// enrol enrols an agent with the request that agents send, and returns its credentials.
func (r *running) enrol(id string, token api.CreateTokenResponse) (*pki.Credentials, error) {
	r.t.Helper()
	dir := r.t.TempDir()
	key, err := pki.LoadOrCreateKey(filepath.Join(dir, pki.KeyFile))
	require.NoError(r.t, err)
	csr, err := pki.NewCSR(key)
	require.NoError(r.t, err)
	var resp api.EnrolAgentResponse
	err = r.stranger().Do(r.t.Context(), http.MethodPost, "/v1/enrol/agent", api.EnrolAgentRequest{
		TokenID: token.Token.ID, Secret: token.Secret, AgentID: id, Region: "eu", CSR: csr,
	}, &resp)
	if err != nil {
		return nil, err
	}
	require.NoError(r.t, pki.SaveCredentials(dir, resp.Certificate, resp.Authorities))
	return pki.LoadCredentials(dir)
}

var agentToken = api.CreateTokenRequest{Kind: api.TokenAgent, Seats: 1, TTL: api.Duration(time.Hour)}

// Without other nodes there is no leader to wait for, however long the timeout is.
func TestFirstNodeStartsWithALongRaftTimeout(t *testing.T) {
	t.Parallel()
	r := startWith(t, func(c *Config) { c.RaftTimeout = time.Minute })
	require.True(t, r.node.replica.Cluster.IsLeader())
}

func TestEnrolmentAndPoll(t *testing.T) {
	t.Parallel()
	r := start(t)
	ctx := t.Context()
	token := r.token(agentToken)

	wrong := token
	wrong.Secret = "guess"
	_, err := r.enrol("a1", wrong)
	require.Contains(t, []api.Code{api.CodeDenied, api.CodeUnauthenticated}, api.CodeOf(err), "%v", err)
	require.NotContains(t, err.Error(), token.Secret)
	creds, err := r.enrol("a1", token)
	require.NoError(t, err)
	_, err = r.enrol("a2", token)
	require.Error(t, err, "the token has one seat")
	_, err = r.enrol("a1", token)
	require.Error(t, err, "the name belongs to another key")

	agent := r.meshClient(creds.NodeClientTLS(pki.ALPNHTTP))
	var resp api.PollResponse
	require.NoError(t, agent.Do(ctx, http.MethodPost, "/v1/agents/a1/poll", api.PollRequest{}, &resp))
	require.Len(t, resp.Nodes, 1)
	require.Positive(t, resp.NextPoll)
	require.NotNil(t, resp.Settings)

	var listed web.Page[api.Agent]
	require.NoError(t, r.operator.Do(ctx, http.MethodGet, "/v1/agents", nil, &listed))
	require.Len(t, listed.Items, 1)
	require.Equal(t, "n1", listed.Items[0].Presence.Node)

	for path, want := range map[string]api.Code{
		"/v1/agents/a2/poll":    api.CodeDenied, // another agent's commands
		"/v1/mesh/propose":      api.CodeDenied, // for nodes
		"/v1/mesh/presence":     api.CodeDenied,
		"/v1/rollouts":          api.CodeNotFound, // for operators
		"/v1/swarm/zz/announce": api.CodeInvalid,
		"/v1/swarm/" + strings.Repeat("a", 40) + "/announce": api.CodeNotFound,
	} {
		require.Equal(t, want, api.CodeOf(agent.Do(ctx, http.MethodPost, path, api.PollRequest{}, nil)), path)
	}
	require.Eventually(t, func() bool { // the node is behind until it has committed an entry
		err = agent.Do(ctx, http.MethodPost, "/v1/agents/a1/poll", api.PollRequest{LastIndex: 1 << 62}, &resp)
		return api.CodeOf(err) != api.CodeBehind
	}, testwait.Patience, time.Millisecond)
	require.NoError(t, err)
	require.Less(t, resp.Index, uint64(1<<62), "an index beyond the log is a lie of another node")
}

func TestMeshRefusesStrangersAndRoles(t *testing.T) {
	t.Parallel()
	r := start(t)
	ctx := t.Context()
	stranger := r.stranger()
	r.awaitServing()
	require.NoError(t, stranger.Do(ctx, http.MethodGet, "/v1/health", nil, nil))
	for _, path := range []string{"/v1/agents/a1/poll", "/v1/mesh/propose", "/v1/mesh/presence"} {
		require.Equal(t, api.CodeUnauthenticated, api.CodeOf(stranger.Do(ctx, http.MethodPost, path, nil, nil)), path)
	}
	require.Equal(t, api.CodeUnauthenticated, api.CodeOf(stranger.Do(ctx, http.MethodGet, "/v1/tuf/1.root.json", nil, nil)))

	creds, err := r.enrol("a1", r.token(agentToken))
	require.NoError(t, err)
	stays := func(proto string) bool {
		conn, err := tls.Dial("tcp", r.mesh, r.node.identity.Credentials().NodeClientTLS(proto))
		require.NoError(t, err)
		defer conn.Close()
		require.NoError(t, conn.SetReadDeadline(time.Now().Add(300*time.Millisecond)))
		_, err = conn.Read(make([]byte, 1))
		return os.IsTimeout(err)
	}
	for _, proto := range []string{pki.ALPNRaft, pki.ALPNGossip} {
		require.True(t, r.refused(creds, proto), "an agent may not speak %s", proto)
		require.True(t, stays(proto), "a node may speak %s", proto)
	}
}

// Another node may now have the address of a former one. Raft must not mistake one for the
// other.
func TestRaftDialsAnIdentity(t *testing.T) {
	t.Parallel()
	r := start(t)
	conn, err := r.node.port.DialRaft(t.Context(), "n1", r.mesh)
	require.NoError(t, err)
	require.NoError(t, conn.Close())
	_, err = r.node.port.DialRaft(t.Context(), "n2", r.mesh)
	require.ErrorContains(t, err, "is node n1 and not n2")
}

func TestBadRequestsChangeNothing(t *testing.T) {
	t.Parallel()
	r := start(t)
	before := r.node.replica.State().Applied()
	send := func(method, path, body string, length int64) (int, api.Error) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), method, r.operator.Servers[0]+path, io.NopCloser(strings.NewReader(body)))
		require.NoError(t, err)
		req.ContentLength = length
		r.operator.Key.Authorize(req, []byte(body), time.Now())
		resp, err := http.DefaultTransport.RoundTrip(req)
		if err != nil { // the server hung up on a body that is too long
			return http.StatusRequestEntityTooLarge, api.Error{Code: api.CodeTooLarge, Message: err.Error()}
		}
		defer resp.Body.Close()
		var e api.Error
		require.NoError(t, json.NewDecoder(resp.Body).Decode(&e))
		return resp.StatusCode, e
	}
	hash := hex.EncodeToString(make([]byte, sha256.Size))
	for _, tc := range []struct {
		method, path, body string
		length             int64
		want               api.Code
	}{
		{"POST", "/v1/rollouts", `{"id":`, 0, api.CodeInvalid},
		{"POST", "/v1/rollouts", `{"id":"r","kind":"install","bogus":1}`, 0, api.CodeInvalid},
		{"POST", "/v1/rollouts", `{} {}`, 0, api.CodeInvalid},
		{"POST", "/v1/rollouts", `{"id":"r","kind":"dance","artifact":"a","selector":{"all":true}}`, 0, api.CodeInvalid},
		{"POST", "/v1/rollouts", `"` + strings.Repeat("x", api.MaxBody+1) + `"`, 0, api.CodeTooLarge},
		{"PATCH", "/v1/settings", `{"values":{}}`, 0, api.CodeInvalid},
		{"POST", "/v1/tokens", `{"kind":"agent","seats":0,"ttl":"1h"}`, 0, api.CodeInvalid},
		{"PUT", "/v1/uploads/" + hash, "", 10 << 40, api.CodeTooLarge},
		{"PUT", "/v1/uploads/nonsense", "x", 1, api.CodeInvalid},
		{"PUT", "/v1/uploads/" + hash, "not these bytes", 15, api.CodeInvalid},
		{"POST", "/v1/artifacts", `{"name":"app","version":"1","targets":"e30="}`, 0, api.CodeConflict},
		{"POST", "/v1/rollouts/%FF/pause", "{}", 0, api.CodeInvalid},
		{"POST", "/v1/commands/%FF/cancel", "{}", 0, api.CodeInvalid},
		{"DELETE", "/v1/tokens/%FF", "", 0, api.CodeInvalid},
		{"GET", "/v1/agents?limit=1000000", "", 0, api.CodeInvalid},
		{"GET", "/v1/nonsense", "", 0, api.CodeNotFound},
	} {
		length := tc.length
		if length == 0 {
			length = int64(len(tc.body))
		}
		status, e := send(tc.method, tc.path, tc.body, length)
		require.Equal(t, tc.want, e.Code, "%s %s: %s", tc.method, tc.path, e.Message)
		require.Equal(t, tc.want.HTTPStatus(), status)
	}
	r.operator.Key, r.operator.Bearer = nil, "wrong"
	require.Equal(t, api.CodeUnauthenticated, api.CodeOf(r.operator.Do(t.Context(), http.MethodGet, "/v1/agents", nil, nil)))
	require.Empty(t, r.node.replica.State().Rollouts())
	require.Empty(t, r.node.replica.State().Artifacts())
	require.Zero(t, r.node.replica.State().Settings().Version)
	require.Empty(t, r.node.replica.State().Tokens())
	left, err := os.ReadDir(r.node.replica.Path("uploads"))
	require.NoError(t, err)
	require.Empty(t, left, "a refused upload leaves nothing behind")
	own := []state.EntryType{state.TypeTick, state.TypeAnnounce, state.TypeConfirmTrust, state.TypeAssignCoordinators, state.TypeRecordEvent, state.TypeAudit}
	require.Subset(t, own, r.stopAndListEntries(before), "the log has only what a node enters by itself")
}

// stopAndListEntries stops the node, and returns the types of the entries that follow an index in its log.
func (r *running) stopAndListEntries(after uint64) (types []state.EntryType) {
	r.t.Helper()
	r.stop()
	log, err := raftwal.Open(r.node.replica.Path("cluster", "log"))
	require.NoError(r.t, err)
	defer log.Close()
	last, err := log.LastIndex()
	require.NoError(r.t, err)
	require.GreaterOrEqual(r.t, last, after)
	for index := after + 1; index <= last; index++ {
		var entry raft.Log
		require.NoError(r.t, log.GetLog(index, &entry))
		if entry.Type == raft.LogCommand {
			types = append(types, state.TypeOfEntry(entry.Data))
		}
	}
	return types
}

func TestHealthTellsOperatorsMore(t *testing.T) {
	t.Parallel()
	r := start(t)
	var all []api.Health
	require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, "/v1/cluster/health", nil, &all))
	require.Len(t, all, 1)
	require.Equal(t, "Leader", all[0].RaftState)
	require.Equal(t, 1, all[0].Voters)
	require.Positive(t, all[0].DiskTotal)

	r.awaitServing()
	resp, err := http.Get(r.operator.Servers[0] + "/v1/health")
	require.NoError(t, err)
	defer resp.Body.Close()
	var public map[string]any
	require.NoError(t, json.NewDecoder(resp.Body).Decode(&public))
	require.Equal(t, http.StatusOK, resp.StatusCode)
	require.ElementsMatch(t, []string{"status", "version"}, keysOf(public), "without a token there must be no details")
}

func keysOf(m map[string]any) []string {
	var out []string
	for k := range m {
		out = append(out, k)
	}
	return out
}

func TestSecretsAreNotOnDiskInTheClear(t *testing.T) {
	t.Parallel()
	r := start(t)
	token := r.token(agentToken)
	var found []string
	require.NoError(t, filepath.WalkDir(r.node.replica.Path("cluster"), func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		for name, secret := range map[string]string{"operator key": r.operator.Key.Secret(), "registration secret": token.Secret, "CA key": string(caKey(t, r.node))} {
			if bytes.Contains(b, []byte(secret)) {
				found = append(found, fmt.Sprintf("%s in %s", name, filepath.Base(path)))
			}
		}
		return err
	}))
	require.Empty(t, found)
}

func caKey(t *testing.T, n *Node) []byte {
	t.Helper()
	cluster, ok := n.replica.State().Cluster()
	require.True(t, ok)
	key, err := n.identity.SealingKeys().Open(cluster.SealedCAKey, replica.SealCA)
	require.NoError(t, err)
	return key[len(key)-32:] // the seed at the end of the PKCS #8 structure
}

func TestConfigSaysWhatToDo(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*Config){
		"--mesh-advertise": func(c *Config) { c.MeshListen = "0.0.0.0:7420" },
		"--api-key":        func(c *Config) { c.APICert = "cert.pem" },
		"host:port":        func(c *Config) { c.Join = []string{"eu1"} },
		"100ms":            func(c *Config) { c.RaftTimeout = time.Millisecond },
		"letters":          func(c *Config) { c.ID = "a/b" },
	} {
		cfg := Defaults()
		change(&cfg)
		require.ErrorContains(t, cfg.Validate(), want)
	}
}

// A node that has lost its identity must not bootstrap a new cluster over its state, and the
// next start must not delete the state as that of an unfinished bootstrap.
func TestLostIdentityDoesNotBootstrap(t *testing.T) {
	t.Parallel()
	r := start(t)
	dir := r.node.cfg.DataDir
	require.Eventually(t, func() bool { _, err := os.Stat(filepath.Join(dir, "identity", "issuer.sealed")); return err == nil },
		testwait.Patience, 10*time.Millisecond, "a new node can renew its certificate too")
	r.stop()
	key := filepath.Join(dir, "identity", pki.KeyFile)
	saved, err := os.ReadFile(key)
	require.NoError(t, err)
	require.NoError(t, os.Remove(key))
	for range 2 {
		n, err := New(r.node.cfg)
		require.NoError(t, err)
		require.ErrorContains(t, n.Run(t.Context()), "holds the state of a cluster")
	}
	require.NoError(t, os.WriteFile(key, saved, 0o600))
	run(t, r.node.cfg)
}

// An agent cannot enrol again in another region: such a certificate could not be renewed.
func TestEnrolmentKeepsTheRegion(t *testing.T) {
	t.Parallel()
	r := start(t)
	token := r.token(api.CreateTokenRequest{Kind: api.TokenAgent, Seats: 3, TTL: api.Duration(time.Hour)})
	_, err := r.enrol("a1", token)
	require.NoError(t, err)
	require.NoError(t, r.operator.Do(t.Context(), http.MethodPost, "/v1/agents/a1/revoke", nil, nil))
	key, err := pki.LoadOrCreateKey(filepath.Join(t.TempDir(), pki.KeyFile))
	require.NoError(t, err)
	csr, err := pki.NewCSR(key)
	require.NoError(t, err)
	req := api.EnrolAgentRequest{TokenID: token.Token.ID, Secret: token.Secret, AgentID: "a1", Region: "us", CSR: csr}
	err = r.stranger().Do(t.Context(), http.MethodPost, "/v1/enrol/agent", req, nil)
	require.Equal(t, api.CodeConflict, api.CodeOf(err), "%v", err)
	req.Region = "eu"
	require.NoError(t, r.stranger().Do(t.Context(), http.MethodPost, "/v1/enrol/agent", req, nil))
}
