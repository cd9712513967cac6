package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/node/identity"
	"redflag/publish"
	"redflag/trust/signing"
)

// KeysDir is the directory of the mesh's signing keys.
func (m *Mesh) KeysDir() string { return filepath.Join(m.Dir, "keys") }

// CredentialFile is the credential for every node's API.
func (m *Mesh) CredentialFile() string { return filepath.Join(m.Dir, "operator.json") }

func (m *Mesh) start(ctx context.Context) error {
	if err := m.startNodes(ctx); err != nil {
		return err
	}
	m.Say("%d nodes form one cluster", len(m.nodes))
	var err error
	if m.repo, err = publish.InitTrust(ctx, m.client, m.KeysDir(), signing.Plan{}, signing.Options{}); err != nil {
		return err
	}
	if err := m.startAgents(ctx); err != nil {
		return err
	}
	m.Say("%d agents are enrolled and polling the nodes", len(m.agents))
	return nil
}

func (m *Mesh) startNodes(ctx context.Context) error {
	first, err := m.startNode(ctx, regions[0], "")
	if err != nil {
		return err
	}
	var cred identity.Credential
	if err := durable.ReadJSON(filepath.Join(first.dir, "operator.json"), api.MaxBody, &cred); err != nil {
		return err
	}
	cred.Servers = []string{first.api}
	if m.client, err = m.Connect(cred); err != nil {
		return err
	}
	token, _, err := publish.Token(ctx, m.client, api.CreateTokenRequest{
		Kind: api.TokenNode, Seats: len(regions) - 1, TTL: api.Duration(time.Hour),
	}, m.KeysDir())
	if err != nil {
		return err
	}
	for _, region := range regions[1:] {
		p, err := m.startNode(ctx, region, token, "--join", first.runtime.Mesh)
		if err != nil {
			return err
		}
		cred.Servers = append(cred.Servers, p.api)
	}
	if m.client, err = m.Connect(cred); err != nil {
		return err
	}
	b, err := json.Marshal(cred)
	if err != nil {
		return err
	}
	if err := durable.WriteFile(m.CredentialFile(), b, 0o600); err != nil {
		return err
	}
	return waitFor(ctx, "every node to vote", func() (bool, error) {
		var nodes []api.Node
		err := m.client.Do(ctx, http.MethodGet, "/v1/nodes", nil, &nodes)
		voters := 0
		for _, n := range nodes {
			if n.Voter && n.Alive {
				voters++
			}
		}
		return voters == len(regions), err
	})
}

func (m *Mesh) startNode(ctx context.Context, region, token string, extra ...string) (*process, error) {
	id := region + "-1"
	on, err := m.net.node(region)
	if err != nil {
		return nil, err
	}
	p := m.newProcess(id, region, on, append([]string{
		"node", "--id", id, "--region", region, "--mesh-listen", on.ip + ":0", "--api-listen", "127.0.0.1:0",
	}, extra...)...)
	p.env = tokenEnv(token)
	if err := p.start(); err != nil {
		return nil, err
	}
	m.nodes = append(m.nodes, p)
	err = waitFor(ctx, "node "+id, func() (bool, error) {
		if err := p.exited(); err != nil {
			return false, err
		}
		return durable.ReadJSON(filepath.Join(p.dir, "runtime.json"), api.MaxBody, &p.runtime) == nil, nil
	})
	if err != nil {
		return nil, err
	}
	// After a restart the node has the same addresses, as on a real host.
	p.args = append(p.args, "--mesh-listen", p.runtime.Mesh, "--api-listen", strings.TrimPrefix(p.runtime.API, "http://"))
	p.api, err = m.net.expose(on, p.runtime.API)
	return p, err
}

// tokenEnv passes a token in the environment, which ps does not show.
func tokenEnv(token string) []string { return []string{"REDFLAG_TOKEN=" + token} }

func (m *Mesh) startAgents(ctx context.Context) error {
	token, _, err := publish.Token(ctx, m.client, api.CreateTokenRequest{
		Kind: api.TokenAgent, Seats: len(regions) * agentsPerRegion, TTL: api.Duration(time.Hour),
		Labels: map[string]string{"fleet": "demo"}, AllowLabels: []string{"site", "ring", "pool"},
	}, m.KeysDir())
	if err != nil {
		return err
	}
	hurried := settings{
		api.SettingPollIdle: "1s", api.SettingPollPending: "1s", api.SettingPollDownloading: "1s",
		api.SettingPollInstalling: "1s", api.SettingPollFailing: "1s", api.SettingSoak: "1s",
	}
	if err := m.set(ctx, api.SettingsLayer{}, hurried); err != nil {
		return err
	}
	scratch := filepath.Join(m.Dir, "tmp") // for scans: every agent has one a day, also without a command
	if err := os.Mkdir(scratch, 0o700); err != nil {
		return err
	}
	for i, region := range regions {
		for k := 1; k <= agentsPerRegion; k++ {
			id := region + "-agent-" + strconv.Itoa(k)
			on, err := m.net.machine(region)
			if err != nil {
				return err
			}
			p := m.newProcess(id, region, on, "agent", "--id", id, "--region", region, "--node", m.nodes[i].runtime.Mesh,
				"--swarm-listen", on.ip+":0", "--label", "site="+siteOf[region], "--demo-dir", scratch)
			if k == 1 {
				p.args = append(p.args, labelFlags(poolLabels)...)
			}
			if id == canary {
				p.args = append(p.args, labelFlags(canaryLabels)...)
			}
			p.env = append(tokenEnv(token), "TMPDIR="+scratch)
			if err := p.start(); err != nil {
				return err
			}
			m.agents = append(m.agents, p)
		}
	}
	return waitFor(ctx, "every agent to poll", func() (bool, error) {
		for _, p := range m.agents {
			if err := p.exited(); err != nil {
				return false, err
			}
		}
		seen, err := m.polling(ctx)
		return len(seen) == len(m.agents), err
	})
}

func labelFlags(labels map[string]string) (flags []string) {
	for key, value := range labels {
		flags = append(flags, "--label", key+"="+value)
	}
	return flags
}

type settings = map[api.SettingKey]string

func (m *Mesh) set(ctx context.Context, layer api.SettingsLayer, values settings) error {
	return m.client.Do(ctx, http.MethodPatch, "/v1/settings", api.SettingsChange{Layer: layer, Values: values}, nil)
}

// polling returns the agents that have polled some node, by id.
func (m *Mesh) polling(ctx context.Context) (map[string]api.Agent, error) {
	agents, err := api.List[api.Agent](ctx, m.client, "/v1/agents", map[string][]string{}, 0)
	seen := map[string]api.Agent{}
	for _, a := range agents {
		if a.Presence != nil {
			seen[a.ID] = a
		}
	}
	return seen, err
}

// waitFor calls done every 100 ms until it reports true, a process has exited or
// ctx ends. In the last two cases, its error includes the last error that done returned.
func waitFor(ctx context.Context, what string, done func() (bool, error)) error {
	for {
		ok, err := done()
		if ok {
			return nil
		}
		if _, dead := err.(processError); dead { //nolint:errorlint // never wrapped
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("waiting for %s: %w (last error: %w)", what, ctx.Err(), orNil(err))
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func orNil(err error) error {
	if err == nil {
		return context.DeadlineExceeded
	}
	return err
}
