package policy

import (
	"context"
	"slices"
	"time"

	"redflag/api"
)

// firstRunTime is how long a first run may take, including its wait for scans.
const firstRunTime = 2 * scanTime

// What is said of a policy until a run reports. An announcement has one of the first two as its warning.
var (
	firstRunBegun = api.PolicyProblem{Message: "its first run is under way, and may change machines within minutes"}
	timerIsOff    = api.PolicyProblem{
		Message: "its first run waits for the timer, which the setup has not started",
		Hint:    "on the timer's computer, run any commands that the setup has printed, and: sudo systemctl enable --now redflag-patches.timer; then allow a few minutes",
	}
	firstRunLate = api.PolicyProblem{
		Message: "its first run has not ended within an hour",
		Hint:    "keep the timer's computer on, and read there: sudo journalctl -u redflag-patches",
	}
)

// Announce tells the cluster of a policy that no run has reported yet. Its first date is now, so that an event opens
// if no run follows.
func (r *Runner) Announce(ctx context.Context, p *Policy, started bool) {
	last, ok := r.lastReport(ctx, p.Name)
	hasRun := !last.LastRun.IsZero() && !isAnnouncement(&last.PolicyReport)
	if !ok || hasRun {
		return
	}
	state := timerIsOff
	if started {
		state = firstRunBegun
	}
	now := time.Now().UTC().Truncate(time.Second)
	report := api.PolicyReport{
		File: reportedPath(p.File), Selector: p.Approval.Machines, Next: []time.Time{now}, Warnings: []api.PolicyProblem{state},
		FirstWave: p.firstWave(),
	}
	for _, at := range nextStarts(p.When, now, nextDates) {
		report.Next = append(report.Next, at.UTC())
	}
	r.sendReport(ctx, &last, &report)
}

func isAnnouncement(report *api.PolicyReport) bool {
	return slices.Contains(report.Warnings, firstRunBegun) || slices.Contains(report.Warnings, timerIsOff)
}

// FirstRun says how far an announced policy has come, with a hint only if it needs a person. pending is false once a
// run has reported.
func FirstRun(p *api.PolicyStatus, now time.Time) (state api.PolicyProblem, pending bool) {
	switch {
	case !isAnnouncement(&p.PolicyReport):
		return state, false
	case slices.Contains(p.Warnings, timerIsOff):
		return timerIsOff, true
	case now.Sub(p.LastRun) > firstRunTime:
		return firstRunLate, true
	}
	return firstRunBegun, true
}
