package polls

import (
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// askForMissing adds to an answer what this node wants to know about files that no node has.
func (pl *Polls) askForMissing(agent string, settings api.Settings, resp *api.PollResponse) {
	overdue := resp.Now.Add(time.Duration(resp.NextPoll) + seederGrace)
	if soon := pl.search.Polled(agent, overdue, resp); soon {
		resp.NextPoll = min(resp.NextPoll, api.Duration(settings.Duration(api.SettingPollPending)))
	}
}

// waitsForMissing returns the waits of the commands that download a file that no node has. If such a command has succeeded,
// its machine has got the file elsewhere.
func (pl *Polls) waitsForMissing(agent string, req *request) (waiting []api.Waiting) {
	file, ok := pl.search.Awaited(agent)
	if !ok {
		return nil
	}
	needsFile := func(commandID string) bool {
		c, _ := pl.replica.State().Command(commandID)
		return c.Artifact == file.Artifact || (c.Kind == api.KindPrefetchImage && file.Restricted())
	}
	if slices.ContainsFunc(req.Reports, func(r api.Report) bool { return r.State == api.StateSucceeded && needsFile(r.CommandID) }) {
		pl.search.Served(agent)
	}
	wait := pl.search.WaitOf(agent)
	for _, p := range req.Progress {
		if wait.Code != "" && p.Waiting == "" && needsFile(p.CommandID) {
			waiting = append(waiting, waits.Of(p.CommandID, wait))
		}
	}
	return waiting
}
