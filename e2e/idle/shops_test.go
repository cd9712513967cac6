package idle

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent"
	"redflag/agent/packages"
	"redflag/agent/packages/lists"
	"redflag/agent/system"
	"redflag/api"
	"redflag/node"
	"redflag/node/identity"
	"redflag/publish"
	"redflag/trust/signing"
)

const payloadSize = 1 << 20

// shops is a node with agents, each behind a link of its own.
type shops struct {
	*simulated
	node      *simulatedNode
	publisher *publish.Publisher
	agents    []*simulatedAgent
}

type simulatedAgent struct {
	link *firewall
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
		s.set("", api.SettingChangelogs, "false") // they would come from the internet
		s.publisher = &publish.Publisher{Client: s.node.operator, Dir: t.TempDir()}
		var err error
		s.publisher.Keys, err = publish.InitTrust(t.Context(), s.node.operator, s.publisher.Dir, signing.Plan{}, signing.Options{})
		require.NoError(t, err)
		for _, version := range []string{"1", "2"} {
			file := filepath.Join(t.TempDir(), "app")
			content := make([]byte, payloadSize)
			_, _ = rand.Read(content)
			require.NoError(t, os.WriteFile(file, content, 0o600))
			_, err = s.publisher.File(t.Context(), file, "app", version, nil)
			require.NoError(t, err)
		}
		f(s)
	})
}

func (s *shops) addAgent(id, site string) *simulatedAgent {
	t := s.t
	t.Helper()
	request := api.CreateTokenRequest{Kind: api.TokenAgent, Seats: 1, TTL: api.Duration(time.Hour), Labels: map[string]string{"site": site}}
	token, _, err := publish.Token(t.Context(), s.node.operator, request, s.publisher.Dir)
	require.NoError(t, err)
	ip := fmt.Sprint("127.72.1.", len(s.agents)+1)
	a := &simulatedAgent{link: &firewall{Host: s.net.Host(ip)}}
	a.cfg = agent.Config{
		ID: id, Region: s.node.cfg.Region, Nodes: []string{s.node.cfg.MeshListen}, Token: token, DataDir: t.TempDir(), SwarmAddr: ip + ":0", Sockets: a.link,
		Machine: packages.With(&system.System{Root: t.TempDir(), Metered: new(false)}, &aging{since: time.Now()}),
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

// set changes a setting of an agent or, without one, of the cluster.
func (s *shops) set(agentID string, key api.SettingKey, value string) {
	s.t.Helper()
	change := api.SettingsChange{Values: map[api.SettingKey]string{key: value}, Layer: api.SettingsLayer{Kind: api.LayerAgent, Name: agentID}}
	if agentID == "" {
		change.Layer.Kind = api.LayerCluster
	}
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
		return r.State == api.RolloutDone && r.Counts[api.StateSucceeded] == r.Agents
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
		sum := sha256.Sum256(fmt.Append(nil, i))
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
