package polls

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
	"redflag/node/replica/replicatest"
)

func TestCutOffNodeTakesNoTrustBack(t *testing.T) {
	news := api.TrustNews{AuthoritiesVersion: 5, Authorities: []byte("ca"), RevokedVersion: 7, Revoked: []string{"key"}, Certificate: []byte("cert")}
	require.Equal(t, &news, newerTrust(&news, &api.TrustSeen{Authorities: 4, Revoked: 6}))
	renewal := &api.TrustNews{Certificate: news.Certificate}
	require.Equal(t, renewal, newerTrust(&news, &api.TrustSeen{Authorities: 6, Revoked: 8}))
	require.Equal(t, renewal, newerTrust(&news, &api.TrustSeen{Revoked: 8}), "the agent has just started")
	news.Region = "eu"
	require.Nil(t, newerTrust(&news, &api.TrustSeen{Authorities: 6, Revoked: 8}), "the agent may have been moved")
}

func TestCutOffNodePassesOnItsStops(t *testing.T) {
	t.Parallel()
	r := replicatest.New(t)
	r.Enrol("m1")
	r.Enrol("m2")
	r.Must(state.TypeCreateRollout, state.CreateRollout{ID: "r1", Kind: api.KindReboot, Selector: api.Selector{All: true}})
	req := &api.PollRequest{Held: []string{"r1:m1", "r1:m2", "unknown:m1"}}
	require.Empty(t, knownStops(r.State(), "m1", req))

	r.Must(state.TypeChangeRollout, state.ChangeRollout{ID: "r1", Action: api.RolloutPause})
	req.LastIndex = r.State().Applied()
	require.Equal(t, []api.Waiting{{CommandID: "r1:m1", Code: waits.Stopped, Reason: "the rollout is paused"}}, knownStops(r.State(), "m1", req))
	req.LastIndex += 100
	require.Empty(t, knownStops(r.State(), "m1", req), "the agent may have heard of a resume")
}

func TestCutOffNodeSendsSettingsUnlessTheAgentHasSeenMore(t *testing.T) {
	t.Parallel()
	r := replicatest.New(t)
	r.Enrol("m1")
	r.Must(state.TypeEditSettings, state.EditSettings{Values: map[api.SettingKey]string{api.SettingPollIdle: "2m"}})
	self, _ := r.State().Agent("m1")
	version, applied := r.State().SettingsFor(self.Target()).Version, r.State().Applied()
	for name, tc := range map[string]struct {
		index, has uint64
		sent       bool
	}{
		"the agent is behind the node":      {applied - 1, 0, true},
		"the agent has seen the same state": {applied, 0, true},
		"the agent has seen a later state":  {applied + 100, 0, false},
		"the agent has these settings":      {applied, version, false},
		"a restarted agent has later ones":  {0, version + 1, false},
	} {
		seen := &api.Presence{AgentID: "m1", Protocol: protocol.Current, SettingsVersion: tc.has, LastPoll: time.Now()}
		var resp api.PollResponse
		New(Config{Replica: r.Replica}).answerCutOff(seen, &self, &api.PollRequest{LastIndex: tc.index, SettingsVersion: tc.has}, &resp)
		require.Equal(t, tc.sent, resp.Settings != nil, name)
	}
}
