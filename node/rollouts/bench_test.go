package rollouts

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
)

// BenchmarkSchedule plans three waves for 100,000 machines in 250 sites. Each site has its own windows and freeze,
// and half of the windows never meet that of the rollout.
func BenchmarkSchedule(b *testing.B) {
	const agents, sites = 100_000, 250
	m, err := state.Open(b.TempDir())
	require.NoError(b, err)
	defer m.Close()
	var entries []state.Entry
	add := func(typ state.EntryType, body any) {
		data, err := state.EncodeEntry(typ, newYear, body)
		require.NoError(b, err)
		entries = append(entries, state.Entry{Index: uint64(len(entries) + 1), Data: data})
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
	_, err = m.Apply(entries...)
	require.NoError(b, err)
	windows, err := api.ParseWindows("daily 00:00-05:00")
	require.NoError(b, err)
	e := &state.CreateRollout{Kind: api.KindInstall, Plan: &api.Plan{Windows: windows, Waves: []api.Wave{{Percent: 1}, {Percent: 20}}, Soak: api.Duration(day)}}
	for b.Loop() {
		waves, err := m.PlannedWaves(e.Plan, m.Enrolled())
		require.NoError(b, err)
		s := newSchedule(e.Plan, waves, calendarsOf(m, e, m.Enrolled()), newYear, newYear.Add(14*day))
		require.EqualValues(b, agents/2, s.never.GetCardinality())
	}
}
