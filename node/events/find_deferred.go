package events

import (
	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/text"
	"redflag/internal/wire/failures"
)

// findDeferred finds the machines whose last scan says that they have deferred a reboot, by region.
func findDeferred(st *state.Machine) []state.Finding {
	var ids []string
	st.EachScan(func(id string, inv *api.Inventory, _ []*state.Patch) {
		if failures.WhyDeferred(inv.Reboot) != "" {
			ids = append(ids, id)
		}
	})
	return byRegion(st.EnrolledByRegion(), api.EventRebootDeferred, decode(encode(st, ids)))
}

// RebootAdvice returns the next step for a machine that has deferred a reboot. It quotes nothing from the machine's scan,
// because people paste it into a shell.
func RebootAdvice(agent string) string {
	return "remove the reason, or overrule it with --force, and reboot: redflag agents reboot --to agent:" + agent
}

// withObstacle adds to the words of an api.EventRebootDeferred the reasons of its first machine.
func withObstacle(st *state.Machine, e *api.FleetEvent, words wording) wording {
	if e.State == api.EventResolved || len(e.Agents) == 0 {
		return words
	}
	inv, ok := st.Inventory(e.Agents[0])
	if !ok || failures.WhyDeferred(inv.Reboot) == "" {
		return words
	}
	because := ", because " // no semicolon, at which a headline would end
	if len(e.Agents) > 1 {
		because = ", " + e.Agents[0] + " because "
	}
	words.summary += because + text.OneLine(failures.WhyDeferred(inv.Reboot))
	return words
}
