package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// endsServices is the report of agent i, whose reboot has ended some services.
func (r *rig) endsServices(i int, names ...string) AgentReports {
	r.Helper()
	id := api.CommandID("r1", agentName(i))
	r.must(lease(agentName(i), id))
	said := says("ended", id, api.StateSucceeded)
	said.Log = &api.ExecutionLog{EndedServices: names}
	return AgentReports{AgentID: agentName(i), Reports: []api.Report{said}}
}

func TestReportOpensTheEventAboutEndedServices(t *testing.T) {
	r := held(t, 5)
	r.must(version("r1", "1.0.0"))
	event := func() *Event {
		open := r.UnresolvedEvents()
		require.Len(t, open, 1)
		return open[0]
	}
	r.must(Reports{Agents: []AgentReports{r.endsServices(0, "vault.service", "x; rm -r /"), r.endsServices(1, "print.service")}})
	first := event()
	require.Equal(t, []any{2, "vault.service print.service"}, []any{first.Count, first.Part})

	r.must(Reports{Agents: []AgentReports{r.endsServices(2, "vault.service")}})
	require.Equal(t, []any{3, first.Seq}, []any{event().Count, event().Seq}, "one mail is enough for a fleet")
	r.must(Reports{Agents: []AgentReports{r.endsServices(3, "db.service")}})
	require.Greater(t, event().Seq, first.Seq, "another service is news")

	r.must(HandleEvent{ID: first.ID, By: "ada", Resolve: true})
	r.must(Reports{Agents: []AgentReports{r.endsServices(4, "vault.service")}})
	require.Equal(t, []any{1, "vault.service"}, []any{event().Count, event().Part})
}
