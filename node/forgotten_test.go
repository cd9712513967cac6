package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestCommandOfALostJournalEnds(t *testing.T) {
	t.Parallel()
	r := start(t)
	a := r.member("a1")
	r.order("r1", api.Plan{}, "a1")
	poll := func(req api.PollRequest) uint64 {
		time.Sleep(pollPause)
		return a.poll(req).Index
	}
	leased := poll(api.PollRequest{})
	require.Nil(t, a.reports("p1", "r1:a1", api.StateRunning))

	poll(api.PollRequest{LastIndex: leased})
	index := poll(api.PollRequest{LastIndex: leased})
	require.Equal(t, api.StateRunning, r.show("r1:a1").State, "these polls are older than the start")

	scan := api.Report{ID: "p2", State: api.StateSucceeded, At: time.Now(), Inventory: &api.Inventory{At: time.Now(), Manager: "apt"}}
	poll(api.PollRequest{LastIndex: index, Reports: []api.Report{scan}})
	require.Equal(t, api.StateRunning, r.show("r1:a1").State, "the result may follow the scan")

	poll(api.PollRequest{LastIndex: index})
	require.Equal(t, api.StateFailed, r.show("r1:a1").State)
	require.Equal(t, api.ErrorJournal, r.show("r1:a1").Failure.Class)
	require.Equal(t, []string{"a1"}, r.event(api.EventRolloutFailed, api.EventOpen).Agents)
}
