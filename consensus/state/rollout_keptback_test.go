package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// A machine that kept back an update is neither a success nor a failure, and the rollout continues.
func TestKeptBackIsAResultOfItsOwn(t *testing.T) {
	r := town(t, 2)
	r.must(planned(version("r1", "1.0.0"), api.Plan{Waves: []api.Wave{{Agents: 1}}}))
	i := r.due(2)[0]
	id := api.CommandID("r1", agentName(i))
	said := says("p", id, api.StateSucceeded)
	said.Log = &api.ExecutionLog{Patches: &api.PatchResult{Installed: 3, Kept: []api.KeptPackage{{Name: "libssl3", Version: "3.0.2", Cause: api.KeptNeeds}}}}
	r.must(lease(agentName(i), id), report(agentName(i), said))
	got, ok := r.Command(id)
	require.True(t, ok)
	require.Equal(t, api.StateKeptBack, got.State)
	require.True(t, got.Log.KeptBack())
	rollout, _ := r.Rollout("r1")
	require.Equal(t, 2, rollout.Wave, "the next wave is open")
	require.Zero(t, rollout.Failures())
	r.reopened()
}
