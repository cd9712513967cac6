package execute

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// TestAnnounce installs version 2.0 while a node answers in each possible way.
func TestAnnounce(t *testing.T) {
	answer := func(fill func(resp *api.PollResponse, id []string)) func(*machine) {
		return func(m *machine) {
			_, progress := m.Activity()
			require.Equal(m.t, &api.Change{Phase: api.PhaseInstalling, Asks: true}, progress[0].Change)
			var resp api.PollResponse
			fill(&resp, []string{progress[0].CommandID})
			m.Answered(&api.PollRequest{Progress: progress}, &resp)
		}
	}
	proceed := answer(func(resp *api.PollResponse, id []string) { resp.Proceed = id })
	giveBack := answer(func(resp *api.PollResponse, id []string) { resp.GiveBack = id })
	for name, tc := range map[string]struct {
		rule    api.AnnounceRule
		node    func(*machine)
		version string
	}{
		"asks and may":            {api.AnnounceAsk, proceed, "2.0"},
		"asks and may not":        {api.AnnounceAsk, giveBack, "1.0"},
		"tells and may not":       {api.AnnounceTell, giveBack, "1.0"},
		"tells without a node":    {api.AnnounceTell, func(m *machine) { m.Unanswered() }, "2.0"},
		"tells a node that hangs": {api.AnnounceTell, func(*machine) { time.Sleep(announceWait) }, "2.0"},
		"tells a cut-off node that refuses": {api.AnnounceTell, func(m *machine) {
			m.Refused([]api.Waiting{{CommandID: command(1).ID, Code: waits.Stopped, Reason: "paused"}})
			m.Refused(nil)
			m.Unanswered()
			time.Sleep(time.Hour)
			require.Equal(m.t, waits.Stopped, next(m.t, m.journal).Leave.Code)
			giveBack(m)
		}, "1.0"},
		"asks without a node": {api.AnnounceAsk, func(m *machine) {
			m.Unanswered()
			time.Sleep(time.Hour)
			giveBack(m)
		}, "1.0"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachine(t, "1.0", "2.0")
				m.install("1.0")
				time.Sleep(linkWait)
				var polls atomic.Int32
				m.requestPoll = func() { polls.Add(1) }
				cmd := command(1)
				cmd.Kind, cmd.Version, cmd.Announce = api.KindInstall, "2.0", tc.rule
				accept(t, m.journal, cmd)
				go m.work()
				synctest.Wait()
				require.Equal(t, []any{1, "payload 1.0"}, []any{int(polls.Load()), running(t, m.versions.Dir)})
				tc.node(m)
				synctest.Wait()
				require.Equal(t, "payload "+tc.version, running(t, m.versions.Dir))
				require.Nil(t, next(t, m.journal))
				require.True(t, m.shelf.have["info of 2.0"], "the download is kept")
			})
		})
	}
}

func TestAgentWaitsForItsLinkAfterItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, "1.0", "2.0")
		m.install("1.0")
		m.requestPoll = func() {}
		m.Unanswered()
		cmd := command(1)
		cmd.Kind, cmd.Version, cmd.Announce = api.KindInstall, "2.0", api.AnnounceTell
		accept(t, m.journal, cmd)
		go m.work()
		time.Sleep(linkWait - time.Second)
		require.Equal(t, "payload 1.0", running(t, m.versions.Dir))
		time.Sleep(2 * time.Second)
		require.Equal(t, "payload 2.0", running(t, m.versions.Dir))
	})
}

func TestOnlyALastingRefusalStopsADownload(t *testing.T) {
	for code, stops := range map[api.WaitCode]bool{waits.Stopped: true, waits.Blocked: true, waits.CatchUp: true, waits.Wave: false} {
		m := newMachine(t)
		cmd := command(1)
		cmd.Kind = api.KindInstall
		cmd.Terms = &api.Terms{}
		accept(t, m.journal, cmd)
		waiting := m.addTask(t.Context(), next(t, m.journal))
		m.Refused([]api.Waiting{waits.Of(cmd.ID, waits.For(code))})
		require.Equal(t, stops, m.whyDownloadWaits(waiting) != nil, code)
	}
}
