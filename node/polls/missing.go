package polls

import (
	"time"

	"redflag/api"
	"redflag/internal/waits"
)

// askForMissing adds to an answer what this node wants to know about files that no node has.
func (pl *Polls) askForMissing(agent string, settings api.Settings, resp *api.PollResponse) {
	overdue := resp.Now.Add(time.Duration(resp.NextPoll) + seederGrace)
	if soon := pl.search.Polled(agent, overdue, resp); soon {
		resp.NextPoll = min(resp.NextPoll, api.Duration(settings.Duration(api.SettingPollPending)))
	}
}

// waitsForMissing returns the waits of the commands that download a file that no node has.
func (pl *Polls) waitsForMissing(agent string, progress []api.Progress) (waiting []api.Waiting) {
	wait, file, ok := pl.search.WaitOf(agent)
	if !ok {
		return nil
	}
	for _, p := range progress {
		c, _ := pl.replica.State().Command(p.CommandID)
		needsFile := c.Artifact == file.Artifact || (c.Kind == api.KindPrefetchImage && file.Restricted())
		if needsFile && p.Waiting == "" {
			waiting = append(waiting, waits.Of(p.CommandID, wait))
		}
	}
	return waiting
}
