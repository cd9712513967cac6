package drafting

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"encoding/pem"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"redflag/agent/packages"
	"redflag/agent/packages/apt/apttest"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/testing/testwait"
	"redflag/internal/wire/protocol"
	"redflag/node/nodetest"
	"redflag/trust/pki"
)

// fleet is a real node with lightweight agents, which replay the output of the real apt on one machine
// of their kind.
type fleet struct {
	*nodetest.Node

	t     *testing.T
	token api.CreateTokenResponse
	polls sync.WaitGroup
}

func newFleet(t *testing.T, settings map[api.SettingKey]string) *fleet {
	t.Helper()
	f := &fleet{Node: nodetest.Start(t), t: t}
	f.token = f.Token(api.CreateTokenRequest{Kind: api.TokenAgent, Seats: 500, TTL: api.Duration(time.Hour)})
	require.NoError(t, f.Operator.Do(t.Context(), http.MethodPatch, "/v1/settings", map[string]any{"values": settings}, nil))
	t.Cleanup(f.polls.Wait)
	return f
}

func (f *fleet) approval() *Approval {
	return &Approval{
		Client: f.Operator, Machines: api.Selector{All: true}, Origins: http.DefaultClient,
		Cache: f.t.TempDir(), Within: time.Minute, Progress: func(string, int64, int64) {},
	}
}

// kind is a combination of packages and sources.
type kind struct {
	machine *apttest.Machine
	scan    api.Inventory

	mu    sync.Mutex
	plans map[string]*api.PatchResult // by proposal
}

func newKind(t *testing.T, sources []string, installed ...string) *kind {
	t.Helper()
	m := apttest.NewMachine(t, sources, installed...)
	m.Update()
	k := &kind{machine: m, scan: *packages.Of(m.System).Scan(t.Context()), plans: map[string]*api.PatchResult{}}
	require.Empty(t, k.scan.Problem)
	return k
}

// plan returns what apt has planned for a proposal.
func (k *kind) plan(ctx context.Context, node *api.Client, version string) (*api.PatchResult, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if result := k.plans[version]; result != nil {
		return result, nil
	}
	b, err := node.Raw(ctx, "/v1/contents/"+version[:64], api.MaxPatchSet)
	if err != nil {
		return nil, err
	}
	set, err := api.ReadPatchSet(bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	plan, err := k.machine.DryRun(ctx, set)
	if err != nil {
		return nil, err
	}
	k.plans[version] = &plan.Result
	return &plan.Result, nil
}

// enrol enrols an agent, and reports its scan.
func (f *fleet) enrol(id string, scan api.Inventory) *api.Client {
	f.t.Helper()
	roots, err := pki.TrustAnchor(f.token.Authority)
	require.NoError(f.t, err)
	client := func(certificates ...tls.Certificate) *api.Client {
		conf := &tls.Config{RootCAs: roots, ServerName: pki.NodeServerName, NextProtos: []string{pki.ALPNHTTP}, Certificates: certificates}
		return &api.Client{Servers: []string{"https://" + f.Mesh}, HTTP: &http.Client{Transport: &http.Transport{TLSClientConfig: conf, DisableKeepAlives: true}}}
	}
	_, key, err := ed25519.GenerateKey(nil)
	require.NoError(f.t, err)
	req := api.EnrolAgentRequest{TokenID: f.token.Token.ID, Secret: f.token.Secret, AgentID: id, Region: "eu"}
	req.CSR, err = pki.NewCSR(key)
	require.NoError(f.t, err)
	var resp api.EnrolAgentResponse
	require.NoError(f.t, client().Do(f.t.Context(), http.MethodPost, "/v1/enrol/agent", req, &resp))
	block, _ := pem.Decode(resp.Certificate)
	node := client(tls.Certificate{Certificate: [][]byte{block.Bytes}, PrivateKey: key})
	require.Eventually(f.t, func() bool { // the cluster's level rises after its start
		resp, _ := f.poll(f.t.Context(), node, id, api.Report{ID: "scan", State: api.StateSucceeded, Inventory: &scan})
		return len(resp.Accepted) == 1
	}, testwait.Patience, 200*time.Millisecond)
	return node
}

func (f *fleet) poll(ctx context.Context, node *api.Client, id string, reports ...api.Report) (resp api.PollResponse, err error) {
	err = node.Do(ctx, http.MethodPost, "/v1/agents/"+id+"/poll", api.PollRequest{Protocol: protocol.Current, Activity: api.ActivityIdle, Reports: reports}, &resp)
	return resp, err
}

// run starts an agent that polls and rehearses until the test ends.
func (f *fleet) run(id string, k *kind) {
	f.t.Helper()
	ctx, node := f.t.Context(), f.enrol(id, k.scan)
	f.polls.Go(func() {
		var reports []api.Report
		for wait := time.Second; backoff.Sleep(ctx, wait); {
			resp, err := f.poll(ctx, node, id, reports...)
			if err != nil {
				continue
			}
			reports, wait = nil, time.Duration(resp.NextPoll)
			for _, c := range resp.Commands {
				result, err := k.plan(ctx, node, c.Version)
				assert.True(f.t, err == nil || ctx.Err() != nil, err)
				reports, wait = append(reports, api.Report{ID: "plan", CommandID: c.ID, State: api.StateSucceeded, Log: &api.ExecutionLog{Patches: result}}), 200*time.Millisecond
			}
		}
	})
}
