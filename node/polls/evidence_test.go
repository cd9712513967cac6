package polls

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
)

func TestJudge(t *testing.T) {
	now := time.Now()
	for _, tc := range []struct {
		want   string
		change func(*state.Soak, *api.Presence, *api.SoakReport)
	}{
		{" true", func(*state.Soak, *api.Presence, *api.SoakReport) {}},
		{"ill true", func(_ *state.Soak, _ *api.Presence, r *api.SoakReport) { r.Problem = "ill" }},
		{" false", func(_ *state.Soak, _ *api.Presence, r *api.SoakReport) { r.CommandID = "" }},
		{" true", func(s *state.Soak, _ *api.Presence, r *api.SoakReport) { s.Checked, r.CommandID = false, "" }},
		{"the machine no longer has app 2 true", func(_ *state.Soak, p *api.Presence, _ *api.SoakReport) { p.Installed[0].Version = "1" }},
		{" true", func(_ *state.Soak, p *api.Presence, _ *api.SoakReport) {
			p.Process = api.Process{Restarts: 9, Since: now.Add(-time.Second)}
		}},
		{"the agent restarts in a loop true", func(_ *state.Soak, p *api.Presence, _ *api.SoakReport) {
			p.Process = api.Process{Restarts: 9, Since: now.Add(time.Second)}
		}},
	} {
		soak := &state.Soak{Command: api.Command{ID: "r1:a1", Kind: api.KindInstall, Artifact: "app", Version: "2", EndedAt: now}, Checked: true}
		seen, report := &api.Presence{Installed: []api.Installed{{Name: "app", Version: "2"}}}, api.SoakReport{CommandID: "r1:a1"}
		tc.change(soak, seen, &report)
		problem, known := judge(soak, seen, []api.SoakReport{report})
		require.Equal(t, tc.want, fmt.Sprint(problem, " ", known))
	}
}
