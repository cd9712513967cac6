package health

import (
	"redflag/consensus/state"
	"redflag/trust"
)

// signedView is what the checks need to know about the files of targets and of the delegated roles.
type signedView struct {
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
		}
		return view, nil
	})
	return view
}
