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

func TestOnlyAReplacementInheritsTheSettingsOfItsName(t *testing.T) {
	const window = "daily 02:00-05:00 UTC"
	for tokenID, want := range map[string]string{"t1": "", "swap": window} {
		r := currentFleet(t)
		freeze := r.now.UTC().Format(time.DateOnly)
		r.must(EditSettings{Layer: "agent:a2", Values: map[api.SettingKey]string{api.SettingWindows: window, api.SettingFreeze: freeze}})
		r.must(RevokeAgent{ID: "a2"}, replacing("swap", "a2", nil))
		r.now = r.now.Add(time.Minute)
		r.must(EditSettings{Layer: "agent:a2", Values: map[api.SettingKey]string{api.SettingAgentDeltas: "always"}})

		r.must(newMachine("a2", tokenID))

		a, _ := r.Agent("a2")
		settings := r.SettingsFor(a.Target())
		require.Equal(t, want, settings.Get(api.SettingWindows), tokenID)
		require.Equal(t, freeze, settings.Get(api.SettingFreeze), tokenID)
		require.Equal(t, "always", settings.Get(api.SettingAgentDeltas), "it was set for the new machine")
		require.Equal(t, tokenID == "t1", r.SettingsHistory(0, 1)[0].By == byEnrolment, "the history shows the removal")
	}
}

func TestOrdinaryTokenInheritsNoExemption(t *testing.T) {
	r := currentFleet(t)
	freeze := r.now.UTC().Format(time.DateOnly)
	r.must(EditSettings{Layer: "cluster", Values: map[api.SettingKey]string{api.SettingFreeze: freeze}})
	r.must(EditSettings{Layer: "agent:a2", Values: map[api.SettingKey]string{api.SettingFreeze: ";", api.SettingAgentDeltas: "never"}})
	r.must(RevokeAgent{ID: "a2"})
	r.now = r.now.Add(time.Minute)
	r.must(EditSettings{Layer: "agent:a2", Values: map[api.SettingKey]string{api.SettingAgentDeltas: "always"}, For: time.Hour})

	r.must(newMachine("a2", "t1"))

	a, _ := r.Agent("a2")
	require.Equal(t, freeze, r.SettingsFor(a.Target()).Get(api.SettingFreeze))
	require.Equal(t, "always", r.SettingsFor(a.Target()).Get(api.SettingAgentDeltas))
	r.now = r.now.Add(2 * time.Hour)
	r.must(Tick{})
	require.Equal(t, api.DeltasAuto, r.SettingsFor(a.Target()).Get(api.SettingAgentDeltas), "the old machine's value does not return")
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

// replacement asks for a token, as an admin with a scope or without one.
func replacement(agentID string, labels map[string]string) api.CreateTokenRequest {
	return api.CreateTokenRequest{Kind: api.TokenAgent, Seats: 1, TTL: api.Duration(time.Hour), Replaces: agentID, Labels: labels}
}

func TestStolenNodeChoosesNoPlaceForAToken(t *testing.T) {
	g := govern(t)
	for signed, proposed := range map[string]string{"": "a2", "a1": "a2"} {
		request := g.request(g.founder, "POST", "/v1/tokens", replacement(signed, nil))
		err := g.proposes(request, NewToken(replacement(proposed, nil), "swap", digest("swap")))
		require.Equal(t, api.CodeDenied, api.CodeOf(err), "signed for %q", signed)
	}
	ask := replacement("a2", nil)
	require.NoError(t, g.proposes(g.request(g.founder, "POST", "/v1/tokens", ask), NewToken(ask, "swap", digest("swap"))))
}

func TestReplacementStaysWithinTheScope(t *testing.T) {
	g := govern(t)
	kiosks := &api.Selector{Labels: map[string]string{"role": "kiosk"}}
	sam := g.operator("sam", api.OperatorAdmin, kiosks)
	creates := func(id string, ask api.CreateTokenRequest) error {
		return g.proposes(g.request(sam, "POST", "/v1/tokens", ask), NewToken(FillTokenFromScope(ask, kiosks), id, digest(id)))
	}
	label := func(key, value string) {
		set := map[string]string{key: value}
		require.NoError(t, g.proposes(g.request(g.founder, "PATCH", "/v1/agents/a1/labels", api.LabelRequest{Set: set}), LabelAgent{AgentID: "a1", Set: set}))
	}
	require.Equal(t, api.CodeNotFound, api.CodeOf(creates("other", replacement("a2", nil))))

	label("ring", "late")
	freeze := api.SettingsChange{
		Layer:  api.SettingsLayer{Kind: api.LayerLabel, Labels: map[string]string{"ring": "late"}},
		Values: map[api.SettingKey]string{api.SettingFreeze: g.now.UTC().Format(time.DateOnly)},
	}
	require.NoError(t, g.proposes(g.request(g.founder, "PATCH", "/v1/settings", freeze), NewSettings(freeze, api.Founder, "")))
	require.ErrorContains(t, creates("thaw", replacement("a1", map[string]string{"ring": "early"})), "out of the freeze")
	require.NoError(t, creates("swap", replacement("a1", nil)))

	label("pool", "server")
	require.ErrorContains(t, creates("pool", replacement("a1", nil)), "join the pool")
	g.refuses(api.CodeDenied, newMachine("a1", "swap"))
	label("pool", "none")
	g.must(newMachine("a1", "swap"))
}
