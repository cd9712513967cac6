package rollouts

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/replica/replicatest"
)

// newYear is a Friday.
var newYear = time.Date(2027, time.January, 1, 12, 0, 0, 0, time.UTC)

// shop has the machines m1 to m5, of which m1 is the canary and m2 and m3 are a pair.
type shop struct {
	*replicatest.Replica
	t  *testing.T
	ro *Rollouts
}

func newShop(t *testing.T) *shop {
	t.Helper()
	r := replicatest.New(t)
	for _, id := range []string{"m1", "m2", "m3", "m4", "m5"} {
		r.Enrol(id)
	}
	for id, labels := range map[string]map[string]string{"m1": {"ring": "canary"}, "m2": {"pair": "db"}, "m3": {"pair": "db"}} {
		r.Must(state.TypeLabelAgent, state.LabelAgent{AgentID: id, Set: labels})
	}
	return &shop{r, t, New(Config{Replica: r.Replica, Logger: hclog.NewNullLogger()})}
}

func (s *shop) set(layer string, key api.SettingKey, value string) {
	s.Must(state.TypeEditSettings, state.EditSettings{Layer: layer, Values: map[api.SettingKey]string{key: value}})
}

// entry returns a rollout to all machines. what is "KIND [ARTIFACT VERSION]", and plan is JSON.
func (s *shop) entry(what, plan, windows string) state.CreateRollout {
	words := append(strings.Fields(what), "", "")
	e := state.CreateRollout{ID: "r1", Kind: api.Kind(words[0]), Artifact: words[1], Version: words[2], Selector: api.Selector{All: true}, Plan: &api.Plan{}}
	require.NoError(s.t, json.Unmarshal([]byte("{"+plan+"}"), e.Plan))
	var err error
	e.Plan.Windows, err = api.ParseWindows(windows)
	require.NoError(s.t, err)
	e.Renews = state.MayRenew(e)
	return e
}

func (s *shop) warnings(what, plan, windows string) string {
	return strings.Join(s.ro.foresee(s.entry(what, plan, windows), s.State().EnrolledAgents(), newYear), "\n")
}

const (
	install  = "install app 1"
	canaries = `"waves": [{"labels": {"ring": "canary"}}]`
)

func TestWindowsThatNeverMeet(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.set("cluster", api.SettingWindows, "sun 02:00-05:00")
	s.set("agent:m2", api.SettingWindows, "sat 04:00-06:00")
	require.Equal(t, "the rollout's windows never meet the maintenance.windows of 4 machines (m1, m3, m4 and 1 more), so it never starts there; "+
		"use another --window, or change the setting: redflag settings explain --agent m1", s.warnings(install, "", "sat 02:00-05:00"))
	require.Contains(t, s.warnings(install, canaries, "sat 02:00-05:00"), "never gets past wave 1")
	require.Empty(t, s.warnings("scan", "", "sat 02:00-05:00"), "a scan ignores the windows of machines")
	require.Empty(t, s.warnings(install, "", "sat,sun 04:59-05:00"))
	require.Contains(t, s.warnings(install, "", "sat,sun 01:00-02:00 Europe/London; sat,sun 06:00-07:00 Europe/Berlin"),
		"not before 2027-03-28 04:00 UTC", "these only meet in summer")
}

func TestFreezesHoldBack(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.set("cluster", api.SettingFreeze, "2027-01-01..2027-01-10")
	require.Empty(t, s.warnings(install, "", ""))
	s.set("label:pair=db", api.SettingFreeze, "2027-01-11..2027-01-31 Europe/Berlin")
	s.set("region:eu", api.SettingFreeze, "2027-01-10..2027-01-11")
	require.Equal(t, "freezes hold back 2 machines (m2, m3) for more than 14 days: the rollout waits, so expect its last change not before 2027-01-31 23:00 UTC; "+
		"if that is too late, change the plan or the settings: redflag settings explain --agent m2", s.warnings(install, "", ""))
	require.Equal(t, "freezes hold back 2 machines (m2, m3) until the rollout has expired on 2027-01-15 12:00 UTC: "+
		"its last change would come not before 2027-01-31 23:00 UTC; use --expires 32d or more", s.warnings("reboot", "", ""))
	require.Regexp(t, "5 machines .* or leave --expires out$", s.warnings(install, `"expiry": "24h"`, ""))
	require.Empty(t, s.warnings(install, `"expiry": "768h"`, "")+s.warnings(install, `"urgent": true`, "")+s.warnings("rollback app", "", ""))
	s.set("agent:m2", api.SettingFreeze, ";")
	require.Contains(t, s.warnings(install, "", ""), "1 machine (m3)")
	s.set("agent:m3", api.SettingFreeze, "2027-01-01..2099-12-31")
	require.Regexp(t, "not before 2100-01-01 00:00 UTC; change the plan or the settings$", s.warnings("reboot", "", ""))
}

func TestEachWaveMayNeedTheNextWindow(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	const monthly = "second tuesday 02:00-05:00"
	require.Empty(t, s.warnings(install, canaries+`, "soak": "2h"`, monthly), "both waves fit into one window")
	require.Regexp(t, `^windows and soaks hold back 4 machines \(m2, m3, m4 and 1 more\) for more .* not before 2027-02-09 02:00 UTC`,
		s.warnings(install, canaries+`, "soak": "3h"`, monthly))
	s.set("cluster", api.SettingFreeze, "2027-02-01..2027-02-28")
	require.Regexp(t, `^windows, freezes and soaks hold back wave 3 of 3 and up to 4 machines \(such as m1, m2, m3\) .* not before 2027-04-13 02:00 UTC`,
		s.warnings(install, `"waves": [{"agents": 1}, {"agents": 2}], "soak": "24h"`, monthly))

	s.set("agent:m1", api.SettingFreeze, "2027-01-01..2027-01-20")
	require.Contains(t, s.warnings(install, canaries, ""), "wave 2 of 2 and 5 machines", "all wait for the canary")
	require.Contains(t, s.warnings(install, `"waves": [{"agents": 1}]`, ""), "hold back 1 machine (m1)", "another machine may be drawn")
}

func TestPerLabel(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	require.Equal(t, "--per-label pair does not limit 3 machines (m1, m4, m5) without that label; to add it: redflag agents label m1 pair=VALUE",
		s.warnings(install, `"per_label": {"pair": 1}`, ""))
	err := s.ro.Preview(t.Context(), api.CreateRolloutRequest{Kind: api.KindReboot, Selector: api.Selector{All: true}, Plan: api.Plan{PerLabel: map[string]int{"pari": 1}}}, false, &api.Price{})
	var refusal *api.Error
	require.ErrorAs(t, err, &refusal)
	require.Contains(t, refusal.Hint, "did you mean pair?")

	e := s.entry("reboot", `"per_label": {"ring": 1}`, "")
	e.Selector = api.Selector{Agents: []string{"m2"}}
	require.NoError(t, s.ro.checkPlan(t.Context(), e), "another machine of the fleet has the label")
	s.Must(state.TypeCreateRollout, e)
	s.Must(state.TypeLabelAgent, state.LabelAgent{AgentID: "m1", Remove: []string{"ring"}})
	require.NoError(t, s.ro.checkPlan(t.Context(), e), "a repeated request")
	e.ID = "r2"
	require.Error(t, s.ro.checkPlan(t.Context(), e))
}

func TestWaveThatAddsNoMachine(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	require.Equal(t, "--wave 1 adds no machine and is left out: its number is a total, and earlier waves have 1 machine; for one more, use --wave 2",
		s.warnings(install, `"waves": [{"labels": {"ring": "canary"}}, {"agents": 1}]`, ""))
	require.Contains(t, s.warnings(install, `"waves": [{"agents": 2}, {"percent": 25}]`, ""), "--wave 25% adds no machine")
	require.Empty(t, s.warnings(install, `"waves": [{"labels": {"ring": "canary"}}, {"agents": 2}]`, ""))
	require.Empty(t, s.warnings(install, `"waves": [{"agents": 5}, {"percent": 25}]`, ""), "no machine is left")
}
