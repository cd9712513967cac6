package node

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
)

// rollsOutSet publishes and describes a set, and rolls it out to one agent under its name.
func (r *running) rollsOutSet(name, agent string, set api.PatchSet) {
	r.t.Helper()
	payload, err := set.Encode()
	require.NoError(r.t, err)
	sum := sha256.Sum256(payload)
	a := api.Artifact{
		Name: api.PatchesArtifact, Version: name, Length: int64(len(payload)), SHA256: hex.EncodeToString(sum[:]),
		InfoHash: hex.EncodeToString(sum[:20]), PieceLength: 1 << 18,
	}
	r.publishes(a, state.Metadata{Version: int64(len(r.targets) + 1)})
	description, err := state.NewDescribeSet(name, payload)
	require.NoError(r.t, err)
	_, err = r.node.replica.Propose(r.t.Context(), state.TypeDescribeSet, description)
	require.NoError(r.t, err)
	r.do("/v1/rollouts", api.CreateRolloutRequest{
		ID: name, Kind: api.KindInstall, Artifact: a.Name, Version: name, Selector: api.Selector{Agents: []string{agent}}, Plan: api.Plan{MaxFailurePercent: 10},
	}, nil)
}

func TestBlockIsShownAndItsAdviceEndsIt(t *testing.T) {
	t.Parallel()
	r := start(t)
	r.set(map[api.SettingKey]string{api.SettingPollIdle: "1s"})
	canary := r.member("canary")
	till := r.member("till")
	set := api.PatchSet{Packages: []api.PatchPackage{{Name: "openssl", Version: "2"}}}
	r.rollsOutSet("monday", canary.id, set)
	r.rollsOutSet("tuesday", till.id, set)
	canary.fails("monday")
	r.do("/v1/rollouts/monday/cancel", nil, nil)

	require.Empty(t, till.poll(api.PollRequest{Activity: api.ActivityIdle}).Commands)
	require.Equal(t, "openssl 2 is blocked, because rollout monday was aborted", r.show("tuesday:till").Wait.Reason)
	var blocks []api.PatchBlock
	require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, "/v1/patchsets/blocks", nil, &blocks))
	require.Len(t, blocks, 1)
	require.Equal(t, "exit 3", blocks[0].Failure)
	e := r.event(api.EventUpdatesBlocked, api.EventOpen)
	require.Equal(t, "canary: an update failed there, so RedFlag no longer installs openssl 2; "+
		"the update was rollout monday (install patches monday)", e.Summary)
	require.Contains(t, e.Advice, "redflag rollout resume monday")

	sam := r.create(api.CreateOperatorRequest{ID: "sam", Role: api.OperatorRuns, Scope: &api.Selector{Agents: []string{till.id}}, ScopeOnly: true, TTL: api.Duration(time.Hour)})
	for _, path := range []string{"/v1/patchsets/blocks", "/v1/events", "/v1/rollouts/tuesday", "/v1/commands/tuesday:till", "/v1/agents/till", "/v1/agents/till/desired"} {
		var answer json.RawMessage
		require.NoError(t, sam.Do(t.Context(), http.MethodGet, path, nil, &answer))
		require.NotRegexp(t, "monday|canary", string(answer), path)
	}
	require.Equal(t, api.CodeNotFound, api.CodeOf(sam.Do(t.Context(), http.MethodPost, "/v1/rollouts/monday/resume", struct{}{}, nil)))

	var resumed api.Rollout
	r.do("/v1/rollouts/monday/resume", struct{}{}, &resumed)
	require.Equal(t, api.RolloutCancelled, resumed.State)
	till.awaitCommand()
	r.event(api.EventUpdatesBlocked, api.EventResolved)
}
