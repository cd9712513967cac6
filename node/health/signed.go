package health

import (
	"fmt"
	"slices"

	"redflag/consensus/state"
	"redflag/internal/base/text"
	"redflag/internal/wire/protocol"
	"redflag/trust"
)

// signedView is what the checks need to know about the files of targets and of the delegated roles.
type signedView struct {
	limited string  // a role that signs only patch sets, or ""
	crowded Finding // about a file that is nearly full; zero if there is none
}

// signed reads the files again only after one has changed, which also changes the snapshot.
func (mon *Monitor) signed(v *healthView) signedView {
	view, _ := mon.signedFiles.Get(mon.replica.State().TrustVersions()[state.RoleSnapshot], v.now, func() (view signedView, _ error) {
		for _, d := range append(mon.metadata.Delegations(), trust.Delegation{Role: state.RoleTargets}) {
			file, _ := mon.metadata.Current(d.Role)
			if crowded := trust.CheckRoom(d.Role, len(file)); crowded != nil {
				view.crowded = Warn(crowded.Message, crowded.Hint)
			}
			if d.PatchSetsOnly {
				view.limited = d.Role
			}
		}
		return view, nil
	})
	return view
}

// maxOldAgents is the number of agents that a finding names.
const maxOldAgents = 20

// checkLimitedRole warns about the agents of this node that do not enforce the limit of a role. ok is true if there are none.
func checkLimitedRole(mon *Monitor, v *healthView) (f Finding, ok bool) {
	role := mon.signed(v).limited
	if role == "" {
		return f, true
	}
	var old []string
	for id, p := range mon.cfg.Presence.Here() {
		if p.Protocol >= protocol.Calendars {
			continue
		}
		if a, found := mon.replica.State().Agent(id); found && a.RevokedAt.IsZero() {
			old = append(old, id)
		}
	}
	slices.Sort(old)
	return Warn(fmt.Sprintf("these agents are too old to know that the role %s may sign only patch sets: %s", role, text.Some(old, len(old), maxOldAgents)),
		"update them: redflag agents update; until then a thief of that key can use their unsigned repositories, or a stolen node"), len(old) == 0
}
