package attack

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// TestAttackOnOthers attacks a real node with the credentials of another node, of an
// agent, or with none. The attacker must get no more than it was given, and the operator and the
// other agents must not notice it.
func TestAttackOnOthers(t *testing.T) {
	n := startNode(t)
	for _, tc := range []struct {
		name   string
		attack func(*testing.T, *realNode)
	}{
		{"a stolen node creates operators, tokens, settings and rollouts", nodeGovernsCluster},
		{"wrong tokens lock out the operator", wrongTokens},
		{"malformed renewals use up the enrolments of all", malformedRenewals},
		{"a web page reaches the API under its own name", rebinding},
		{"connections from one address starve the others", manyConnections},
		{"one agent uses up the polls of a node", manyPolls},
		{"one agent displaces the log lines of the others", logFlood},
		{"log lines control the operator's terminal", escapeSequences},
		{"a layer of a private image is served under another address", privateLayer},
		{"a machine chooses its labels, region or id", chosenLabels},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n.t = t
			tc.attack(t, n)
		})
	}
	n.t = t
}

func wrongTokens(t *testing.T, n *realNode) {
	t.Helper()
	guess := api.Client{Servers: n.operator.Servers, HTTP: n.operator.HTTP, Bearer: "guess"}
	var refusals []api.Code
	for range 41 {
		err := guess.Do(t.Context(), http.MethodGet, "/v1/nodes", nil, nil)
		require.Error(t, err)
		refusals = append(refusals, api.CodeOf(err))
	}
	require.Contains(t, refusals, api.CodeRateLimited) // not always the last refusal: the budget refills
	require.NoError(t, n.operator.Do(t.Context(), http.MethodGet, "/v1/nodes", nil, nil))
	_, err := n.enrol(n.token(1), "after-guesses", nil)
	require.NoError(t, err)
}

// set changes a setting of the cluster.
func (n *realNode) set(key api.SettingKey, value string) {
	n.t.Helper()
	change := api.SettingsChange{Values: map[api.SettingKey]string{key: value}}
	require.NoError(n.t, n.operator.Do(n.t.Context(), http.MethodPatch, "/v1/settings", change, nil))
}

func malformedRenewals(t *testing.T, n *realNode) {
	t.Helper()
	token := n.token(1)
	n.set(api.SettingEnrolBudget, "1") // per second
	stranger := n.stranger(token.Authority)
	for range 20 {
		require.Error(t, stranger.Do(t.Context(), http.MethodPost, "/v1/enrol/renew", api.RenewRequest{AgentID: "a"}, nil))
	}
	_, err := n.enrol(token, "after-renewals", nil)
	n.set(api.SettingEnrolBudget, "200")
	require.NoError(t, err)
}

func rebinding(t *testing.T, n *realNode) {
	t.Helper()
	at, err := url.Parse(n.operator.Servers[0])
	require.NoError(t, err)
	for host, want := range map[string]int{"evil.example": http.StatusForbidden, "localhost": http.StatusOK} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, at.String()+"/v1/health", nil)
		require.NoError(t, err)
		req.Host = net.JoinHostPort(host, at.Port())
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, want, resp.StatusCode, host)
	}
}

// manyConnections opens connections from one loopback address as fast as it can, until
// the node closes some unread. Meanwhile it connects from the address of the operator.
func manyConnections(t *testing.T, n *realNode) {
	t.Helper()
	tier.CI(t, "opens thousands of connections")
	connect := func(from string) (refused bool, err error) {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}, Timeout: 5 * time.Second}
		conn, err := d.DialContext(t.Context(), "tcp", n.mesh)
		if err != nil {
			return false, err
		}
		defer conn.Close()
		if err := conn.(*net.TCPConn).SetLinger(0); err != nil { // else closed connections use up the ports of all tests
			return false, err
		}
		_ = conn.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
		_, err = conn.Read(make([]byte, 1))
		timeout, ok := errors.AsType[net.Error](err)
		return !ok || !timeout.Timeout(), nil
	}
	second, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP("127.0.0.2")})
	if err != nil {
		tier.Missing(t, "this system has one loopback address: "+err.Error())
	}
	require.NoError(t, second.Close())
	limited := make(chan struct{})
	var once sync.Once
	var flood sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	for range 400 {
		flood.Go(func() {
			for ctx.Err() == nil {
				if refused, _ := connect("127.0.0.2"); refused {
					once.Do(func() { close(limited) })
				}
			}
		})
	}
	defer flood.Wait()
	defer stop()
	select {
	case <-limited:
	case <-time.After(15 * time.Second):
		t.Skip("this machine is too slow to reach the limit; node/mesh tests it without connections")
	}
	for range 20 {
		refused, err := connect("127.0.0.1")
		require.NoError(t, err)
		require.False(t, refused)
	}
}

// manyPolls polls as one agent, as fast as the node answers. Once the node refuses some, another
// agent polls too.
func manyPolls(t *testing.T, n *realNode) {
	t.Helper()
	token := n.token(2)
	loud, err := n.enrol(token, "loud", nil)
	require.NoError(t, err)
	other, err := n.enrol(token, "other", nil)
	require.NoError(t, err)
	n.set(api.SettingPollBudget, "200") // per second
	defer n.set(api.SettingPollBudget, "1000")
	poll := func(c *api.Client, id string) error {
		return c.Do(t.Context(), http.MethodPost, "/v1/agents/"+id+"/poll", api.PollRequest{}, nil)
	}
	limited := make(chan struct{})
	var once sync.Once
	var flood sync.WaitGroup
	var stopped atomic.Bool
	for range 8 {
		flood.Go(func() {
			for !stopped.Load() {
				if api.CodeOf(poll(loud, "loud")) == api.CodeRateLimited {
					once.Do(func() { close(limited) })
				}
			}
		})
	}
	defer flood.Wait()
	defer stopped.Store(true)
	select {
	case <-limited:
	case <-time.After(testwait.Patience):
		require.Fail(t, "the node answers every poll")
	}
	for range 20 {
		require.NoError(t, poll(other, "other"))
	}
}

// upload sends log lines as the agent id does: it repeats them until they are stored.
func (n *realNode) upload(agent *api.Client, id string, first int, lines ...string) {
	n.t.Helper()
	packed, err := telemetry.PackLines([]byte(strings.Join(lines, "\n") + "\n"))
	require.NoError(n.t, err)
	q := url.Values{"spool": {"s"}, "first": {strconv.Itoa(first)}, "count": {strconv.Itoa(len(lines))}}
	require.Eventually(n.t, func() bool {
		req, err := http.NewRequestWithContext(n.t.Context(), http.MethodPost, agent.Servers[0]+"/v1/agents/"+id+"/logs?"+q.Encode(), bytes.NewReader(packed))
		if err != nil {
			return false
		}
		resp, err := agent.HTTP.Do(req)
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	}, testwait.Patience, time.Millisecond)
}

func logFlood(t *testing.T, n *realNode) {
	t.Helper()
	tier.CI(t, "stores 24 MB of log lines")
	token := n.token(2)
	quiet, err := n.enrol(token, "quiet", nil)
	require.NoError(t, err)
	flood, err := n.enrol(token, "flood", nil)
	require.NoError(t, err)
	n.set(api.SettingLogRetentionBytes, "16MiB")
	n.upload(quiet, "quiet", 1, `{"@message":"the line of another agent"}`)
	line, err := json.Marshal(map[string]string{"@message": strings.Repeat("x", api.MaxLogLine-100)})
	require.NoError(t, err)
	const batch = 30
	for i := range 50 { // 24 MB
		lines := make([]string, batch)
		for k := range lines {
			lines[k] = string(line)
		}
		n.upload(flood, "flood", 1+i*batch, lines...)
	}
	oldest := func(agent string) uint64 {
		var page struct {
			Items []api.LogLine `json:"items"`
		}
		require.NoError(t, n.operator.Do(t.Context(), http.MethodGet, "/v1/logs?limit=1&agent="+agent, nil, &page))
		if len(page.Items) == 0 {
			return 0
		}
		return page.Items[0].Seq
	}
	require.Eventually(t, func() bool { return oldest("flood") != 1 }, testwait.Patience, 50*time.Millisecond, "the store is trimmed")
	require.EqualValues(t, 1, oldest("quiet"))
}

func escapeSequences(t *testing.T, n *realNode) {
	t.Helper()
	agent, err := n.enrol(n.token(1), "painter", nil)
	require.NoError(t, err)
	const wipe = `\u001b[2J`
	n.upload(agent, "painter", 1, fmt.Sprintf(`{"@level":"info%[1]s","@module":"m%[1]s","@message":"hello%[1]s","key%[1]s":"value%[1]s"}`, wipe))
	out, err := exec.CommandContext(t.Context(), binary(t), "logs", "--agent", "painter", "--credential", filepath.Join(n.dir, "operator.json")).CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "hello")
	require.NotContains(t, string(out), "\x1b")
}

// binary returns the path of the redflag binary, which it builds unless make has done so.
func binary(t *testing.T) string {
	t.Helper()
	if bin := os.Getenv("REDFLAG_BINARY"); bin != "" {
		require.FileExists(t, bin) // makes go test ignore cached results when the binary changes
		return bin
	}
	bin := filepath.Join(t.TempDir(), "redflag")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", bin, "redflag/cmd/redflag")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return bin
}

// chosenLabels enrols with labels that the token does not give, to join the pool that
// carries out server operations, and then as an agent that was revoked.
func chosenLabels(t *testing.T, n *realNode) {
	t.Helper()
	pool := map[string]string{"pool": "server"}
	_, err := n.enrol(n.token(1), "climber", pool)
	require.Equal(t, api.CodeDenied, api.CodeOf(err), "%v", err)

	enrol := func(req api.CreateTokenRequest, id string, labels map[string]string) error {
		req.Kind, req.Seats, req.TTL = api.TokenAgent, 1, api.Duration(time.Hour)
		var token api.CreateTokenResponse
		require.NoError(t, n.operator.Do(t.Context(), http.MethodPost, "/v1/tokens", req, &token))
		_, err := n.enrol(token, id, labels)
		return err
	}
	require.Equal(t, api.CodeDenied, api.CodeOf(enrol(api.CreateTokenRequest{Region: "us"}, "traveller", nil)))
	require.Equal(t, api.CodeDenied, api.CodeOf(enrol(api.CreateTokenRequest{IDPrefix: "kiosk-"}, "gateway-1", nil)))
	require.NoError(t, enrol(api.CreateTokenRequest{AllowLabels: []string{"pool"}, Region: "eu", IDPrefix: "gateway-"}, "gateway-1", pool))

	members := func() (ids []string) {
		var pool api.Pool
		require.NoError(t, n.operator.Do(t.Context(), http.MethodGet, "/v1/pool?region=eu", nil, &pool))
		for _, m := range pool.Members {
			ids = append(ids, m.Agent)
		}
		return ids
	}
	require.Equal(t, []string{"gateway-1"}, members())
	require.NoError(t, n.operator.Do(t.Context(), http.MethodPost, "/v1/agents/gateway-1/revoke", nil, nil))
	require.NoError(t, enrol(api.CreateTokenRequest{}, "gateway-1", nil))
	require.Empty(t, members(), "the labels belonged to the revoked agent")
}
