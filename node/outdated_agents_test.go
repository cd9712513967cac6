package node

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
)

// oldProtocol is that of an agent that announces its changes, and gets only its update.
const oldProtocol = protocol.AllCommands - 1

// updatesAgents rolls out an update of all agents, with the ID update.
func (r *running) updatesAgents(plan api.Plan) {
	r.t.Helper()
	const hash = "0123456789abcdef0123456789abcdef01234567"
	r.publishes(api.Artifact{Name: "redflag", Version: "9.0.0", Length: 1, SHA256: hash + hash[:24], InfoHash: hash, PieceLength: 1 << 18}, state.Metadata{Version: 1})
	r.do("/v1/rollouts", api.CreateRolloutRequest{
		ID: "update", Kind: api.KindUpdateAgent, Artifact: "redflag", Version: "9.0.0", Selector: api.Selector{All: true}, Plan: plan,
	}, nil)
}

// asks polls with a command that asks whether it may begin.
func (m *member) asks(number int, command string) api.PollResponse {
	m.t.Helper()
	change := &api.Change{Phase: api.PhaseInstalling, Asks: true}
	return m.poll(api.PollRequest{Protocol: number, Held: []string{command}, Progress: []api.Progress{{CommandID: command, Change: change}}})
}

// The JSON is what the first agent sends and reads. It must never change: see docs/reference/agent-update.md.
func TestFirstAgentGetsItsUpdateAndNothingElse(t *testing.T) {
	t.Parallel()
	r := start(t)
	m := r.member("a1")
	r.order("scan", api.Plan{}, m.id)
	r.updatesAgents(api.Plan{PerSite: 1, FetchAhead: true})
	var resp struct {
		Commands []map[string]any `json:"commands"`
		Accepted []string         `json:"accepted"`
	}
	poll := func(body string) {
		resp.Commands, resp.Accepted = nil, nil
		require.NoError(t, m.client.Do(t.Context(), http.MethodPost, "/v1/agents/a1/poll", json.RawMessage(body), &resp))
	}
	poll(`{"agent_version":"old","activity":"idle","last_index":0,"settings_version":0}`)
	require.Len(t, resp.Commands, 1)
	require.Subset(t, resp.Commands[0], map[string]any{"id": "update:a1", "kind": "update_agent", "artifact": "redflag", "version": "9.0.0"})
	require.NotContains(t, resp.Commands[0], "terms")
	require.Equal(t, waits.Unsupported, r.show("scan:a1").Wait.Code)

	onTrial := api.PollRequest{Held: []string{"update:a1"}}
	require.Empty(t, m.poll(onTrial).Commands, "the old binary may yet return")
	poll(`{"agent_version":"old","activity":"idle","reports":[{"id":"p1","command_id":"update:a1","state":"rolled_back","failure":{"class":"health","message":"no"}}]}`)
	require.Equal(t, []string{"p1"}, resp.Accepted)
	require.Empty(t, resp.Commands)
	require.Len(t, m.poll(api.PollRequest{}).Commands, 1, "a current agent gets the scan")
}

func TestOldAgentMustAskBeforeItsUpdate(t *testing.T) {
	t.Parallel()
	r := start(t)
	m := r.member("a1")
	windows, err := api.ParseWindows("daily 00:00-24:00 local")
	require.NoError(t, err)
	r.updatesAgents(api.Plan{Windows: windows, FetchAhead: true, FetchWindows: windows, Gates: api.Gates{Unmetered: true}})
	sent := m.poll(api.PollRequest{Protocol: protocol.Announcing}).Commands
	require.Len(t, sent, 1)
	terms := sent[0].Terms
	require.Equal(t, api.Terms{Timeout: terms.Timeout, Soak: terms.Soak, End: terms.End, AloneUntil: sent[0].CreatedAt}, *terms)

	r.set(map[api.SettingKey]string{api.SettingFreeze: "2000-01-01..2999-12-31 local"})
	refused := m.asks(protocol.Announcing, "update:a1")
	require.Empty(t, refused.Proceed)
	require.Equal(t, waits.Freeze, refused.Waiting[0].Code)
	r.set(map[api.SettingKey]string{api.SettingFreeze: ""})
	require.Equal(t, []string{"update:a1"}, m.asks(protocol.Announcing, "update:a1").Proceed)
}

func TestOldAgentMayNotBeginWhatItHolds(t *testing.T) {
	t.Parallel()
	r := start(t)
	m := r.member("a1")
	r.rollsOutSet("set", m.id, api.PatchSet{})
	m.awaitCommand()
	refused := m.asks(oldProtocol, "set:a1")
	require.Empty(t, refused.Proceed)
	require.Equal(t, waits.Unsupported, refused.Waiting[0].Code)
	require.Equal(t, []string{"set:a1"}, m.asks(protocol.Current, "set:a1").Proceed)
}

// The agent would keep its update behind the rollback of the same artifact.
func TestHeldRollbackOfTheAgentDoesNotBlockItsUpdate(t *testing.T) {
	t.Parallel()
	r := start(t)
	m := r.member("a1")
	r.updatesAgents(api.Plan{})
	r.do("/v1/rollouts", api.CreateRolloutRequest{ID: "back", Kind: api.KindRollback, Artifact: "redflag", Selector: api.Selector{All: true}}, nil)
	require.Len(t, m.poll(api.PollRequest{}).Commands, 2)
	require.Equal(t, []string{"back:a1"}, m.asks(oldProtocol, "back:a1").Proceed)
}

func TestScansOfAnOldAgentAreDiscardedAndItsResultsKept(t *testing.T) {
	t.Parallel()
	r := start(t)
	m := r.member("a1")
	r.order("scan", api.Plan{}, m.id)
	m.awaitCommand()
	scan := &api.Inventory{At: time.Now(), Manager: "apt", Indexes: []api.PackageIndex{{URL: "https://deb.example.org/InRelease?token=secret"}}}
	resp := m.poll(api.PollRequest{Protocol: protocol.First, Reports: []api.Report{
		{ID: "scheduled", State: api.StateSucceeded, At: time.Now(), Inventory: scan},
		{ID: "result", CommandID: "scan:a1", State: api.StateSucceeded, At: time.Now(), Inventory: scan},
	}})
	require.ElementsMatch(t, []string{"scheduled", "result"}, resp.Accepted)
	require.Equal(t, api.StateSucceeded, r.show("scan:a1").State)
	_, stored := r.node.replica.State().Inventory(m.id)
	require.False(t, stored)
}
