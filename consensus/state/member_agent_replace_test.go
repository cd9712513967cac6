package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func replacing(id, agentID string, labels map[string]string) CreateToken {
	e := token(id, api.TokenAgent, 1, labels)
	e.Token.Replaces = agentID
	return e
}

// newMachine enrols under an ID with a key that depends on the token.
func newMachine(id, tokenID string) EnrolAgent {
	e := enrol(id, "eu", tokenID, map[string]string{api.LabelArch: "arm64"})
	e.Agent.KeyID = hexDigest(id + tokenID)
	return e
}

func currentFleet(t *testing.T) *rig {
	t.Helper()
	r := fleet(t)
	r.must(firstNode, announce("n1", Level))
	return r
}

func TestReplacementTakesThePlaceOfItsPredecessor(t *testing.T) {
	for name, before := range map[string][]body{"running": nil, "revoked": {RevokeAgent{ID: "a2"}, WithdrawAgent{"a2"}}} {
		t.Run(name, func(t *testing.T) {
			r := currentFleet(t)
			r.must(EditSettings{Layer: "label:role=till", Values: map[api.SettingKey]string{api.SettingWindows: "daily 02:00-05:00 UTC"}})
			r.must(before...)
			r.must(replacing("swap", "a2", map[string]string{"model": "new"}))
			require.Equal(t, name == "revoked", r.Revoked(hexDigest("a2")), "the old machine works until the new one is there")

			r.must(newMachine("a2", "swap"), newMachine("a2", "swap")) // the second time, its answer was lost

			a, _ := r.Agent("a2")
			require.Equal(t, map[string]string{"role": "till", "model": "new", api.LabelArch: "arm64"}, a.Labels)
			require.Zero(t, a.RevokedAt)
			require.Equal(t, "daily 02:00-05:00 UTC", r.SettingsFor(a.Target()).Get(api.SettingWindows))
			require.True(t, r.Revoked(hexDigest("a2")))
			require.False(t, r.Revoked(a.KeyID))
			c, _ := r.Command("r1:a2")
			require.Equal(t, api.StateCancelled, c.State, "no rollout waits for the old machine")
		})
	}
}

func TestOrdinaryTokenInheritsNoLabels(t *testing.T) {
	r := currentFleet(t)
	r.refuses(api.CodeConflict, newMachine("a2", "t1"))
	r.must(RevokeAgent{ID: "a2"}, newMachine("a2", "t1"))
	a, _ := r.Agent("a2")
	require.Equal(t, map[string]string{api.LabelArch: "arm64"}, a.Labels)
}

func TestReplacementIsForOneMachine(t *testing.T) {
	r := currentFleet(t)
	r.refuses(api.CodeNotFound, replacing("typo", "a9", nil))
	r.must(replacing("first", "a2", nil), replacing("second", "a2", nil))
	r.refuses(api.CodeDenied, newMachine("a1", "first"))
	r.refuses(api.CodeDenied, newMachine("stranger", "first"))
	r.now = r.now.Add(time.Minute)
	r.must(newMachine("a2", "first"))

	r.refuses(api.CodeDenied, newMachine("a2", "second"))
	thief := newMachine("a2", "first")
	thief.Agent.KeyID = hexDigest("thief")
	r.refuses(api.CodeDenied, thief)
	a, _ := r.Agent("a2")
	require.Equal(t, hexDigest("a2first"), a.KeyID)
	require.False(t, r.Revoked(a.KeyID))
}
