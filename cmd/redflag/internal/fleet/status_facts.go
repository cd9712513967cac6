package fleet

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/policy"
)

const notKnown = "unknown"

func (s *fleetStatus) facts() []cli.Fact {
	return []cli.Fact{
		{Name: "Machines", Text: fmt.Sprintf("%d of %d online", s.Machines.Online, s.Machines.Agents)},
		{Name: "Conditions", Text: cmp.Or(s.countConditions(), notKnown)},
		{Name: "Next 24 hours", Text: upcomingText(s.Upcoming, s.later.Changes)},
		{Name: "Next patch day", Text: patchDayText(s.Upcoming)},
		{Name: "Last backup", Text: cmp.Or(s.Backup, notKnown)},
		{Name: "Next renewal", Text: cmp.Or(s.Renewal, notKnown)},
		{Name: "Notifications", Text: cmp.Or(s.Notifiers, notKnown)},
	}
}

func upcomingText(u *api.Upcoming, later []api.UpcomingChange) string {
	if u == nil {
		return notKnown
	}
	machines := map[string]bool{}
	for _, c := range u.Changes {
		for _, id := range c.Agents {
			machines[id] = true
		}
	}
	if len(machines) == 0 {
		for _, p := range u.Policies {
			if state, pending := policy.FirstRun(&p, u.From); pending {
				return "policy " + p.Name + ": " + state.Message
			}
		}
		if len(later) > 0 {
			return "no change; the next installation can start " + cli.LocalTime(later[0].At)
		}
		return "no change is planned"
	}
	if first := u.Changes[0].At; first.After(u.From) {
		return cli.Counted(len(machines), "machine") + " can change from " + cli.LocalTime(first) + "; see redflag upcoming"
	}
	return cli.Counted(len(machines), "machine") + " can change; see redflag upcoming"
}

// patchDayText names the earliest date of any policy that is not paused, and then the pauses.
func patchDayText(u *api.Upcoming) string {
	if u == nil {
		return notKnown
	}
	if len(u.Policies) == 0 {
		return "unknown, because no policy has reported a patching schedule to the nodes; to set up automatic patching, run redflag patches setup"
	}
	text := "unknown: automatic patching is set up, but no policy has reported its next date; see redflag upcoming"
	var first time.Time
	var pauses []string
	for _, p := range u.Policies {
		if p.Pause != nil {
			pauses = append(pauses, "the policy "+p.Name+" is "+p.Pause.String())
			continue
		}
		last := "last run " + cli.Ago(p.LastRun)
		if _, pending := policy.FirstRun(&p, u.From); pending {
			last = "set up " + cli.Ago(p.LastRun)
		}
		for _, at := range p.Next {
			if at.After(u.From) && (first.IsZero() || at.Before(first)) {
				first = at
				text = fmt.Sprintf("%s (policy %s, %s)", cli.LocalTime(at), p.Name, last)
			}
		}
	}
	if len(pauses) == len(u.Policies) {
		text = "none"
	}
	return strings.Join(append([]string{text}, pauses...), "; ")
}

func (s *fleetStatus) renewalText() string {
	if c := s.worstCheck("certificates"); c.Status == api.StatusOK {
		return c.Detail
	}
	for _, node := range s.nodes { // a check that fails may be about something else
		if len(node.Expiries) > 0 {
			return node.Expiries[0].What + " is valid until " + node.Expiries[0].At.Format(time.DateOnly)
		}
	}
	return ""
}
