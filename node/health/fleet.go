package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/events"
	"redflag/node/replica"
)

// maxNamed is the number of problems that one check describes.
const maxNamed = 4

// summarize returns a warning that names several problems, with the advice for the first one.
// Problems of the fleet are never critical, because the node itself works.
func summarize(problems []Finding, fine string) Finding {
	return summarizeFor("redflag events", problems, fine)
}

// summarizeFor is summarize for problems that another command lists in full.
func summarizeFor(command string, problems []Finding, fine string) Finding {
	if len(problems) == 0 {
		return OK(fine)
	}
	var details []string
	for _, p := range problems[:min(len(problems), maxNamed)] {
		details = append(details, p.Detail)
	}
	if more := len(problems) - maxNamed; more > 0 {
		details = append(details, fmt.Sprintf("%d more in %s", more, command))
	}
	return Warn(strings.Join(details, "; "), problems[0].Advice)
}

// checkQueue warns about rollouts that have halted, whose commands fail, or that make no progress.
func checkQueue(mon *Monitor, v *healthView) Finding {
	st, running := mon.replica.State(), 0
	var halted, others []Finding
	for i := range v.rollouts {
		switch r := &v.rollouts[i]; {
		case r.State == api.RolloutHalted:
			undo := "roll it back or abort it"
			if r.NoRollback {
				undo = "abort it"
			}
			halted = append(halted, Warn(fmt.Sprintf("rollout %s has halted: %s", r.ID, r.Reason),
				fmt.Sprintf("see why: redflag rollout show %s; then %s, or resume it if the change is not to blame", r.ID, undo)))
		case events.Failing(st, r):
			others = append(others, Warn(fmt.Sprintf("rollout %s fails: %d of %d finished commands", r.ID, r.Failures(), events.Finished(r)),
				"see why, and cancel it if necessary: redflag commands --failed --rollout "+r.ID))
		// Only the leader knows whether agents are downloading, or waiting for their windows.
		case events.Stalled(st, r, v.now) && events.IsUnresolved(st, api.EventRolloutWaiting, r.ID):
			still := min(v.now.Sub(r.CreatedAt), v.now.Sub(r.MovedAt)).Round(time.Minute)
			others = append(others, Warn(fmt.Sprintf("rollout %s has made no progress for %s: it is waiting for %s", r.ID, still, r.WaitingFor(v.now)),
				"see redflag rollout show "+r.ID+", or abort it: redflag rollout abort "+r.ID))
		case r.State == api.RolloutRunning:
			running++
		}
	}
	return summarize(append(halted, others...), fmt.Sprintf("%d rollouts are running", running))
}

func checkRollouts(mon *Monitor, v *healthView) Finding {
	failed, err := mon.cfg.Events.Failures(v.rollouts)
	if err != nil {
		return Warn("the results of rollouts cannot be read: "+err.Error(), "check the data directory and its file system")
	}
	return checkEvents(failed, "no failed rollout needs attention", api.EventRolloutFailed)
}

func checkAgents(_ *Monitor, v *healthView) Finding {
	return checkEvents(v.events, "no agent needs attention", events.AgentKinds...)
}

func checkPatches(_ *Monitor, v *healthView) Finding {
	kinds := slices.Concat(events.PolicyKinds, []api.EventKind{api.EventSecurityOverdue, api.EventSecurityUnknown, api.EventRebootDeferred})
	return checkEvents(v.events, "no scanned machine has overdue security updates", kinds...)
}

// checkEvents warns about the open events of the given kinds. The first event of each kind comes before
// all others, so that one problem in many regions does not hide another.
func checkEvents(all []api.FleetEvent, fine string, kinds ...api.EventKind) Finding {
	var first, rest, known []Finding
	for _, kind := range kinds {
		into := &first
		for _, e := range all {
			switch problem := Warn(e.Summary, e.Advice); {
			case e.Kind != kind:
			case e.Count == 0 && slices.Contains(events.AgentKinds, kind): // it comes and goes
			case e.State == api.EventAcknowledged:
				known = append(known, problem)
			default:
				*into, into = append(*into, problem), &rest
			}
		}
	}
	if len(known) > 0 {
		fine = "acknowledged: " + summarize(known, "").Detail
	}
	return summarize(slices.Concat(first, rest), fine)
}

// Findings returns the results of this node's checks that should become events. A node that
// was cut off gets time to catch up, and does not report expiries that the
// cluster may have postponed meanwhile.
func (mon *Monitor) Findings() []state.Finding {
	var out, credentials []state.Finding
	now, settings := mon.cfg.Clock(), mon.replica.Settings()
	ends, err := mon.expiries()
	if err != nil { // it also makes the check critical
		out = events.Unchanged(mon.replica.State(), api.EventExpiryNear, api.EventExpiryDue)
	}
	current := mon.replica.Cluster.IsLeader() || time.Since(mon.replica.State().LastTick()) <= replica.MaxStale
	for _, e := range ends {
		if e.at.Sub(now) < settings.Duration(api.SettingHealthExpiry) && (current || e.kind == events.ExpiringNode) {
			found := events.Expiry(e.kind, e.name, e.at, e.urgent(now))
			if e.isCredential() {
				credentials = append(credentials, found...)
			} else {
				out = append(out, found...)
			}
		}
	}
	mon.mu.Lock()
	checks, returned := mon.checks, now.Sub(mon.cutOffAt) < max(settings.Duration(api.SettingNodeLostAfter), catchUpTime)
	mon.mu.Unlock()
	if checks == nil { // the node has just started
		out = append(out, events.Unchanged(mon.replica.State(), api.EventNodeUnhealthy)...)
	}
	for _, c := range checks {
		if c.Name == "raft" && returned {
			continue
		}
		f := events.Unhealthy(mon.replica.ID, c.Name)
		explained := c.Name == "certificates" && slices.ContainsFunc(ends, func(e expiry) bool { return e.critical(now) })
		if c.Status == api.StatusCritical && !explained &&
			(now.Sub(c.Since) >= settings.Duration(api.SettingNodeLostAfter) || events.IsUnresolved(mon.replica.State(), f.Kind, f.Subject)) {
			out = append(out, f)
		}
	}
	return append(out, credentials...) // last, because there can be more of them than the leader accepts
}
