package idle

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/memnet"
)

// idleRow is a row of the table in docs/operations/bandwidth.md. Each machine has a payload, and scans once a day.
type idleRow struct {
	id, idle string
	forgets  time.Duration // the router of its shop
	mb       int           // in a month, at most
	// messages is the limit for the period. A request is two, and four with a new connection. The room above the
	// polls is for their jitter.
	messages int64
}

// If this test fails, some part of an agent talks to its node by a timer. Let it ride on the poll instead.
func TestIdleDayOfAgents(t *testing.T) {
	forAWholeDay(t)
	simulateShops(t, func(s *shops) {
		s.usage(day, func() { s.Node.Do(http.MethodPost, "/v1/agents/revoked/revoke", struct{}{}, nil) },
			idleRow{id: "quarter", idle: "15m", mb: 10, messages: 2 * 120},
			idleRow{id: "daily", idle: "24h", mb: 3, messages: 36},
			idleRow{id: "revoked", idle: "1m", mb: 3, messages: 28},
		)
	})
}

// An hour has no scan, so 1 MB of each limit is left for that.
func TestIdleHourOfAgents(t *testing.T) {
	simulateShops(t, func(s *shops) {
		closed, err := api.ParseWindows(time.Now().UTC().Add(4 * day).Format("Mon 02:00-03:00 UTC"))
		require.NoError(s.T, err)
		s.Set("", api.SettingAgentScan, "0s")
		s.usage(time.Hour, func() { s.roll(api.Selector{Agents: []string{"window"}}, "2", api.Plan{Windows: closed}) },
			idleRow{id: "default", idle: "1m", mb: 19, messages: 2 * 73},
			idleRow{id: "window", idle: "1m", mb: 19, messages: 2 * 73},
			idleRow{id: "nat", idle: "1m", forgets: 30 * time.Second, mb: 29, messages: 2 * 73},
		)
	})
}

// usage starts a machine for each row, calls prepare, and compares what crosses their links in a period with the rows.
func (s *shops) usage(period time.Duration, prepare func(), rows ...idleRow) {
	t := s.T
	for _, row := range rows {
		s.addAgent(row.id, row.id).Forget(row.forgets)
	}
	s.install(api.Selector{All: true}, "1")
	for _, row := range rows {
		s.Set(row.id, api.SettingPollIdle, row.idle)
	}
	prepare()
	time.Sleep(30 * time.Minute)
	var before []memnet.Usage
	for _, a := range s.Machines {
		before = append(before, a.Host.Usage())
	}
	time.Sleep(period)
	for i, row := range rows {
		used := s.Machines[i].Host.Usage().Sub(before[i])
		mb := float64(used.Bytes) * 30 / 1e6 * float64(day/period)
		t.Logf("%s: %.1f MB a month, %+v", row.id, mb, used)
		require.Positive(t, used.Messages, row.id)
		require.LessOrEqual(t, used.Messages, row.messages, row.id)
		require.LessOrEqual(t, mb, float64(row.mb), row.id)
	}
}

func TestSleepingMachinesWakeForTheirWindow(t *testing.T) {
	simulateShops(t, func(s *shops) {
		t := s.T
		s.addAgent("first", "a")
		s.addAgent("second", "b")
		opens := time.Now().UTC().Add(3 * time.Hour).Truncate(time.Hour)
		window, err := api.ParseWindows(opens.Format("Mon 15:04-15:") + "10 UTC")
		require.NoError(t, err)
		waves, err := api.ParseWaves("1,100%")
		require.NoError(t, err)
		done := s.roll(api.Selector{All: true}, "1", api.Plan{Windows: window, Waves: waves})
		s.Set("", api.SettingPollIdle, "24h")
		time.Sleep(time.Until(opens))
		require.False(t, done())
		within(t, 2*time.Minute, "both waves are done", done)
	})
}

// The machine with the copy has been silent for hours.
func TestLateMachineFindsAQuietNeighbour(t *testing.T) {
	simulateShops(t, func(s *shops) {
		t := s.T
		s.addAgent("early", "shop")
		s.install(api.Selector{All: true}, "1")
		s.Set("early", api.SettingPollIdle, "24h")
		time.Sleep(2 * time.Hour)
		s.addAgent("late", "shop")
		before := s.Node.Host.Usage()
		s.install(api.Selector{Agents: []string{"late"}}, "1")
		require.Less(t, s.Node.Host.Usage().Sub(before).Bytes, int64(payloadSize/10))
	})
}

// Machines that have fetched from each other cost no more afterwards than machines that are alone.
func TestNeighboursComeToRest(t *testing.T) {
	simulateShops(t, func(s *shops) {
		t := s.T
		s.Set("", api.SettingAgentScan, "0s")
		s.Set("", api.SettingPollIdle, "1s") // all hear of the rollout together
		s.Set("", api.SettingAgentDownload, "500kbit")
		for _, id := range []string{"a", "b", "c", "d"} {
			s.addAgent(id, "shop")
		}
		s.install(api.Selector{All: true}, "1")
		s.Set("", api.SettingPollIdle, "24h")
		time.Sleep(10 * time.Minute)
		before := s.Node.Host.Usage()
		time.Sleep(20 * time.Minute)
		require.Zero(t, s.Node.Host.Usage().Sub(before).Messages)
	})
}
