package polls

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestWhatProvesALostJournal(t *testing.T) {
	heard := api.PollRequest{LastIndex: 11}
	for name, tc := range map[string]struct {
		second request
		after  time.Duration
		copies []string
		lost   bool
	}{
		"a later poll":    {second: request{PollRequest: heard}, after: time.Hour, lost: true},
		"a short poll":    {second: request{repeated: true}, after: time.Hour, lost: true},
		"too soon":        {second: request{PollRequest: heard}, after: time.Second},
		"a lost reply":    {second: request{PollRequest: api.PollRequest{LastIndex: 10}}, after: time.Hour},
		"another process": {second: request{PollRequest: heard, instance: "other"}, after: time.Hour},
		"a clone":         {second: request{PollRequest: heard}, after: time.Hour, copies: []string{"a", "b"}},
		"more reports":    {second: request{PollRequest: api.PollRequest{LastIndex: 11, Reports: []api.Report{{}}}}, after: time.Hour},
	} {
		var u unheld
		poll := func(req *request, at time.Time) bool {
			next := omission{commands: []string{"r1:a1"}, instance: req.instance, index: 10, until: at.Add(time.Minute)}
			return u.confirm(&api.Presence{AgentID: "a1", LastPoll: at, Copies: tc.copies}, req, next)
		}
		now := time.Now()
		require.False(t, poll(&request{PollRequest: heard}, now), name)
		require.Equal(t, tc.lost, poll(&tc.second, now.Add(tc.after)), name)
	}
}
