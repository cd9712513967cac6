package rollouts

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
	"redflag/node/presence"
	"redflag/node/replica/replicatest"
	"redflag/node/view"
)

// BenchmarkSchedule plans three waves for 100,000 machines in 250 sites. Each site has its own windows and freeze,
// and half of the windows never meet that of the rollout.
func BenchmarkSchedule(b *testing.B) {
	const agents, sites = 100_000, 250
	m, err := state.Open(b.TempDir())
	require.NoError(b, err)
	defer m.Close()
	enrolSites(b, m, agents, sites)
	windows, err := api.ParseWindows("daily 00:00-05:00")
	require.NoError(b, err)
	e := &state.CreateRollout{Kind: api.KindInstall, Plan: &api.Plan{Windows: windows, Waves: []api.Wave{{Percent: 1}, {Percent: 20}}, Soak: api.Duration(day)}}
	for b.Loop() {
		waves, err := m.PlannedWaves(e.Plan, m.EnrolledAgents())
		require.NoError(b, err)
		s := newSchedule(e.Plan, waves, calendarsOfNew(m, e, m.EnrolledAgents(), unseen).all, newYear, newYear.Add(14*day))
		require.EqualValues(b, agents/2, s.never.GetCardinality())
	}
}

// enrolSites enrols agents in sites that each have their own windows and freeze.
func enrolSites(b *testing.B, m *state.Machine, agents, sites int) {
	b.Helper()
	var entries []state.Entry
	add := func(typ state.EntryType, body any) {
		data, err := state.EncodeEntry(typ, time.Now(), body)
		require.NoError(b, err)
		entries = append(entries, state.Entry{Index: m.Applied() + uint64(len(entries)+1), Data: data})
	}
	hash := make([]byte, 32)
	for site := range sites {
		id := fmt.Sprint("s", site)
		add(state.TypeCreateToken, state.CreateToken{
			Token: api.Token{ID: id, Kind: api.TokenAgent, Seats: agents, Labels: map[string]string{"site": id}}, SecretHash: hash, TTL: time.Hour,
		})
		for i := site; i < agents; i += sites {
			add(state.TypeEnrolAgent, state.EnrolAgent{Agent: api.Agent{ID: fmt.Sprint("m", i), Region: "eu", KeyID: fmt.Sprintf("%064x", i)}, TokenID: id, TokenSecretHash: hash})
		}
		add(state.TypeEditSettings, state.EditSettings{Layer: "label:site=" + id, Values: map[api.SettingKey]string{
			api.SettingWindows: fmt.Sprintf("daily %02d:%02d-%02d:00 Europe/Berlin", 2+site%2*10, site%59, 4+site%2*10),
			api.SettingFreeze:  fmt.Sprintf("2027-01-01..2027-01-%02d Europe/Berlin", 1+site%29),
		}})
	}
	_, err := m.Apply(entries...)
	require.NoError(b, err)
}

// BenchmarkUpcoming answers for 100,000 machines in 2,000 sites and three zones, all online, with a rollout in waves and one
// that has reached them all. It includes the survey of their polls, and the JSON of the answer.
func BenchmarkUpcoming(b *testing.B) {
	const agents, sites = 100_000, 2000
	r := replicatest.New(b)
	enrolSites(b, r.State(), agents, sites)
	waves := &api.Plan{Waves: []api.Wave{{Percent: 1}, {Percent: 20}}, Soak: api.Duration(day)}
	for id, plan := range map[string]*api.Plan{"waves": waves, "all": {}} {
		entry, err := state.EncodeEntry(state.TypeCreateRollout, time.Now(), state.CreateRollout{ID: id, Kind: api.KindReboot, Selector: api.Selector{All: true}, Plan: plan})
		require.NoError(b, err)
		require.NoError(b, r.State().Amend(entry))
	}
	polls := presence.New(r.Replica, nil, hclog.NewNullLogger())
	for i := range agents {
		id := fmt.Sprint("m", i)
		polls.Put(&api.Presence{
			AgentID: id, LastPoll: time.Now().Add(time.Hour), Protocol: protocol.Current, Machine: api.Machine{Zone: []string{"UTC", "Europe/Berlin", "Asia/Tokyo"}[i%3]},
			Waiting: []api.Waiting{waits.Of(api.CommandID("all", id), waits.For(waits.Window)), waits.Of(api.CommandID("waves", id), waits.For(waits.Wave))},
		})
	}
	ro := New(Config{Replica: r.Replica, Presence: polls})
	ro.Reboots = func(api.Kind, string, string) api.RebootPolicy { return api.RebootAlways }
	ro.Sites = func(*view.View) func(string) string {
		return func(agent string) string { a, _, _ := r.State().Member(agent); return a.Labels["site"] }
	}
	for b.Loop() {
		here, err := polls.MeshSightings(nil, api.Selector{All: true})
		require.NoError(b, err)
		got := ro.upcoming(view.Of(context.Background(), r.Replica), api.Selector{All: true}, 7*day, newSurvey([]presence.Sightings{here.(presence.Sightings)}))
		_, err = json.Marshal(got)
		require.NoError(b, err)
		listed := got.Later
		for _, c := range slices.Concat(got.Changes, got.Stopped) {
			listed += len(c.Agents)
		}
		require.Equal(b, 2*agents, listed)
	}
}
