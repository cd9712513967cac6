package events

import (
	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/waits"
	"redflag/node/view"
)

var blockWords = wording{"{rollout} was stopped, and blocks {part} in other patch sets", waits.BlockAdvice("{subject}")}

// findBlocks returns a finding for each block that keeps something from a machine.
func findBlocks(st *state.Machine) (found []state.Finding) {
	for _, b := range st.Blocks(nil) {
		if !b.Missing && len(b.Waiting) == 0 {
			continue
		}
		f := finding(api.EventUpdatesBlocked, b.Rollout, api.SeverityWarning)
		if b.Security { // another subject, because the severity of an event never changes
			f = finding(api.EventUpdatesBlocked, b.Rollout+"/security", api.SeverityCritical)
		}
		f.Action, f.Artifact, f.Version = api.KindInstall, api.PatchesArtifact, b.Set
		f.Part = waits.NameVersions(b.Versions)
		found = append(found, f)
	}
	return found
}

// describeBlock is describeFor for the event of a block and a reader with a scope.
func describeBlock(st *state.Machine, v *view.View, e *state.Event) (_ api.FleetEvent, ok bool) {
	out := describe(st, e, 0)
	seen, ok := v.Block(api.PatchBlock{Rollout: out.Rollout, Advice: out.Advice})
	if !ok {
		return api.FleetEvent{}, false
	}
	if out.Advice != "" {
		out.Advice = seen.Advice
	}
	return out, true
}
