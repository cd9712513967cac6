package fleet

import (
	"slices"
	"strings"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/notify/incidents"
	"redflag/policy"
)

func (s *fleetStatus) addProblem(summary, advice string) {
	s.Problems = append(s.Problems, cli.Problem{Summary: summary, Advice: advice})
}

// findProblems collects what the nodes have found, the most urgent first, and then what they do not warn about.
func (s *fleetStatus) findProblems() {
	s.addChecks(api.StatusCritical)
	for _, incident := range incidents.Group(s.events) {
		s.Problems = append(s.Problems, problemOf(incident))
	}
	s.addChecks(api.StatusWarn)
	if s.Upcoming != nil {
		s.addStopped()
		s.addFirstRuns()
	}
	silenceIsTold := s.hasEvent(api.EventAgentsSilent) || s.hasEvent(api.EventRegionSilent)
	if s.Machines.Agents == 0 {
		s.addProblem("no machine is enrolled", "to add machines, get an enrolment command to run on each: redflag token create --allow-reboot")
	} else if s.Machines.Online == 0 && !silenceIsTold {
		s.addProblem("no machine is online", "to see why, run on an enrolled machine: sudo redflag agent status")
	}
	s.addConditions()
	if s.worstCheck("backup").Reason == api.ReasonNoBackup {
		s.addProblem("the cluster has no backup", "on the server: sudo redflag backup /var/backups/redflag.backup")
	}
	patchesItself := s.Upcoming != nil && len(s.Upcoming.Policies) > 0
	if patchesItself && s.worstCheck("notifiers").Reason == api.ReasonNoNotifier {
		s.addProblem("nobody is told when patching fails, because no notifier runs",
			"to get mail: redflag patches setup --mail ADDRESS; if another monitor watches the fleet: redflag settings set "+string(api.HealthSwitch("notifiers"))+"=false")
	}
}

// addChecks adds the health checks with a status. It leaves out what an event or another node has said.
func (s *fleetStatus) addChecks(status api.Status) {
	seen := map[string]bool{}
	for _, node := range s.nodes {
		for _, c := range node.Checks {
			hasEvent := s.repeatsEvents(c.Detail) || s.followsFromEvent(c)
			if c.Status != status || seen[c.Detail] || hasEvent {
				continue
			}
			seen[c.Detail] = true
			s.addProblem("node "+node.Node+": "+c.Detail, c.Advice)
		}
	}
}

// repeatsEvents reports whether each part of a check's detail has an event.
func (s *fleetStatus) repeatsEvents(detail string) bool {
	for part := range strings.SplitSeq(detail, "; ") {
		tells := func(e api.FleetEvent) bool {
			return strings.Contains(e.Summary, part) || (e.Rollout != "" && strings.Contains(part, e.Rollout))
		}
		if !slices.ContainsFunc(s.events, tells) {
			return false
		}
	}
	return true
}

// followsFromEvent reports whether a check says in other words what an event says.
func (s *fleetStatus) followsFromEvent(c api.Check) bool {
	if c.Name == "gossip" || c.Name == "reachable" {
		return s.hasEvent(api.EventNodeLost) || s.hasEvent(api.EventRegionSilent)
	}
	return c.Reason == api.ReasonAgentCloned && s.hasEvent(api.EventAgentsCloned)
}

// addStopped adds the rollouts that wait for a person, and have no event yet.
func (s *fleetStatus) addStopped() {
	seen := map[string]bool{}
	for _, e := range s.events {
		seen[e.Rollout] = true
	}
	for _, c := range s.Upcoming.Stopped {
		if c.Wait != nil && !seen[c.Rollout] {
			seen[c.Rollout] = true
			s.addProblem("rollout "+c.Rollout+" waits: "+c.Wait.Reason, "redflag rollout show "+c.Rollout)
		}
	}
}

// addFirstRuns adds the new policies whose first run does not come, until that is an event.
func (s *fleetStatus) addFirstRuns() {
	for _, p := range s.Upcoming.Policies {
		state, _ := policy.FirstRun(&p, s.Upcoming.From)
		told := !p.Missed.IsZero() && s.hasEvent(api.EventPolicyMissed)
		if state.Hint != "" && !told {
			s.addProblem("policy "+p.Name+": "+state.Message, state.Hint)
		}
	}
}

func (s *fleetStatus) hasEvent(kind api.EventKind) bool {
	return slices.ContainsFunc(s.events, func(e api.FleetEvent) bool { return e.Kind == kind })
}
