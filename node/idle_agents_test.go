package node_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent"
	"redflag/agent/packages"
	"redflag/agent/packages/lists"
	"redflag/agent/system"
	"redflag/api"
	"redflag/internal/memnet"
	"redflag/node"
	"redflag/node/identity"
	"redflag/publish"
	"redflag/trust/signing"
)

const day = 24 * time.Hour

// If this test fails, some part of an agent talks to its node by a timer. Let it ride on the poll instead.
// The limits in MB a month are those of docs/operations/bandwidth.md. Each machine has a payload, and scans once a day.
func TestIdleDayOfAgents(t *testing.T) {
	rows := []struct {
		id, idle string
		forgets  time.Duration
		mb       int
	}{
		{id: "default", idle: "1m", mb: 20},
		{id: "nat", idle: "1m", forgets: 30 * time.Second, mb: 30},
		{id: "window", idle: "1m", mb: 20},
		{id: "quarter", idle: "15m", mb: 10},
		{id: "daily", idle: "24h", mb: 3},
		{id: "revoked", idle: "1m", mb: 3},
	}
	simulateShops(t, func(s *shops) {
		t := s.t
		var machines []*simulatedAgent
		for _, row := range rows {
			machines = append(machines, s.addAgent(row.id))
			machines[len(machines)-1].host.Forget(row.forgets)
		}
		s.install(api.Selector{All: true}, "1")
		closed, err := api.ParseWindows(time.Now().UTC().Add(4 * day).Format("Mon 02:00-03:00 UTC"))
		require.NoError(t, err)
		s.roll(api.Selector{Agents: []string{"window"}}, "2", api.Plan{Windows: closed})
		s.node.do(t, http.MethodPost, "/v1/agents/revoked/revoke", struct{}{}, nil)
		for _, row := range rows {
			s.set(row.id, api.SettingPollIdle, row.idle)
		}
		time.Sleep(time.Hour)

		var before []memnet.Usage
		for _, m := range machines {
			before = append(before, m.host.Usage())
		}
		time.Sleep(day)
		for i, row := range rows {
			used := machines[i].host.Usage().Sub(before[i])
			t.Logf("%s: %.1f MB a month, %+v", row.id, float64(used.Bytes)*30/1e6, used)
			require.LessOrEqual(t, monthly(used, day), 1000, row.id)
		}
	})
}

// shops is a node with agents, each behind a link of its own.
type shops struct {
	*simulated
	node      *simulatedNode
	publisher *publish.Publisher
	agents    []*simulatedAgent
}

type simulatedAgent struct {
	host *memnet.Host
	cfg  agent.Config
	stop func()
}

func simulateShops(t *testing.T, f func(*shops)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(identity.BuiltAfter()))
		s := &shops{simulated: &simulated{t: t, network: node.NetworkWAN}}
		defer func() {
			for _, a := range s.agents {
				a.stop()
			}
			for _, n := range s.nodes {
				n.stop()
			}
			time.Sleep(day) // for the timers of libraries
		}()
		s.node = s.add(false)
		s.publisher = &publish.Publisher{Client: s.node.operator, Dir: t.TempDir()}
		var err error
		s.publisher.Keys, err = publish.InitTrust(t.Context(), s.node.operator, s.publisher.Dir, signing.Plan{}, signing.Options{})
		require.NoError(t, err)
		for _, version := range []string{"1", "2"} {
			file := filepath.Join(t.TempDir(), "app")
			require.NoError(t, os.WriteFile(file, []byte("version "+version), 0o600))
			_, err = s.publisher.File(t.Context(), file, "app", version, nil)
			require.NoError(t, err)
		}
		f(s)
	})
}

// addAgent enrols a machine in a site of its own.
func (s *shops) addAgent(id string) *simulatedAgent {
	t := s.t
	t.Helper()
	request := api.CreateTokenRequest{Kind: api.TokenAgent, Seats: 1, TTL: api.Duration(time.Hour), Labels: map[string]string{"site": id}}
	token, _, err := publish.Token(t.Context(), s.node.operator, request, s.publisher.Dir)
	require.NoError(t, err)
	ip := fmt.Sprint("127.72.1.", len(s.agents)+1)
	a := &simulatedAgent{host: s.net.Host(ip)}
	a.cfg = agent.Config{
		ID: id, Region: s.node.cfg.Region, Nodes: []string{s.node.cfg.MeshListen}, Token: token, DataDir: t.TempDir(), SwarmAddr: ip + ":0", Sockets: a.host,
		Machine: packages.With(&system.System{Root: t.TempDir(), Metered: new(false)}, &aging{since: time.Now()}), Logger: hclog.NewNullLogger(),
	}
	if os.Getenv("LOG") == id {
		a.cfg.Logger, a.cfg.Debug = hclog.New(&hclog.LoggerOptions{Level: hclog.Debug}), true
	}
	running, err := agent.New(a.cfg)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- running.Run(ctx) }()
	a.stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-done)
	})
	s.agents = append(s.agents, a)
	time.Sleep(5 * time.Second)
	return a
}

func (s *shops) set(agentID string, key api.SettingKey, value string) {
	s.t.Helper()
	change := api.SettingsChange{Values: map[api.SettingKey]string{key: value}, Layer: api.SettingsLayer{Kind: api.LayerAgent, Name: agentID}}
	s.node.do(s.t, http.MethodPatch, "/v1/settings", change, nil)
}

// roll creates a rollout, and returns a function that reports whether it has succeeded.
func (s *shops) roll(to api.Selector, version string, plan api.Plan) (succeeded func() bool) {
	s.t.Helper()
	id := fmt.Sprint("r", time.Now().UnixMilli())
	s.node.do(s.t, http.MethodPost, "/v1/rollouts", api.CreateRolloutRequest{ID: id, Kind: api.KindInstall, Artifact: "app", Version: version, Selector: to, Plan: plan}, nil)
	return func() bool {
		var r api.Rollout
		s.node.do(s.t, http.MethodGet, "/v1/rollouts/"+id, nil, &r)
		return r.State == api.RolloutDone
	}
}

func (s *shops) install(to api.Selector, version string) {
	s.t.Helper()
	within(s.t, 5*time.Minute, "version "+version+" is installed", s.roll(to, version, api.Plan{}))
}

// aging is the package manager of a machine with 600 packages, which lacks 120 updates and three more each day.
type aging struct {
	packages.Manager
	since time.Time
}

func (*aging) Name() string                                        { return "apt" }
func (*aging) Present() bool                                       { return true }
func (*aging) Locked() *bool                                       { return new(false) }
func (*aging) SelfUpgrades(context.Context) string                 { return "" }
func (*aging) RebootReason(context.Context) *string                { return new("") }
func (*aging) Indexes(context.Context) ([]api.PackageIndex, error) { return nil, nil }

func (m *aging) PackagesChanged() time.Time { return m.since }

func (*aging) Lists(context.Context) ([]lists.Source, error) {
	return []lists.Source{{Name: "main", URLs: []string{"http://deb.example.org/debian"}, Checked: time.Now(), Security: true}}, nil
}

func (*aging) Packages(context.Context) (all []api.Package, _ error) {
	for i := range 600 {
		sum := sha256.Sum256([]byte(fmt.Sprint(i)))
		all = append(all, api.Package{Kind: api.PackageDeb, Name: fmt.Sprintf("lib%x", sum[:5]), Version: fmt.Sprintf("%d.%d-%d", sum[5], sum[6], sum[7]), Arch: "amd64"})
	}
	return all, nil
}

func (m *aging) Updates(ctx context.Context) (all []api.PackageUpdate, _ error) {
	installed, _ := m.Packages(ctx)
	for _, p := range installed[:120+3*int(time.Since(m.since)/(day/2))] {
		next := p.Version + "+deb13u1"
		all = append(all, api.PackageUpdate{
			Name: p.Name, Arch: p.Arch, Installed: p.Version, Candidate: next, Security: true, Size: 123456,
			URL: fmt.Sprintf("http://deb.example.org/debian/pool/main/%s_%s_amd64.deb", p.Name, next), SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(p.Name))),
		})
	}
	return all, nil
}
