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
	r.set(map[api.SettingKey]string{api.SettingPollIdle: "1s"})
	a := r.member("a1")
	r.order("r1", api.Plan{}, "a1")
	a.awaitCommand()
	require.Nil(t, a.reports("p1", "r1:a1", api.StateRunning))

	index := a.poll(api.PollRequest{}).Index
	r.member("a2") // moves the log on
	began := time.Now()
	for r.show("r1:a1").State == api.StateRunning && time.Since(began) < time.Minute {
		time.Sleep(2 * pollPause)
		index = a.poll(api.PollRequest{LastIndex: index}).Index
	}
	require.Equal(t, api.StateFailed, r.show("r1:a1").State)
	require.Equal(t, api.ErrorJournal, r.show("r1:a1").Failure.Class)
	require.Equal(t, []string{"a1"}, r.event(api.EventRolloutFailed, api.EventOpen).Agents)
}
