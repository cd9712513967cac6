package events

import (
	"slices"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/text"
	"redflag/internal/waits"
	"redflag/node/view"
)

// An event names the first blocked versions, in a limited number of bytes.
const (
	namedVersions   = 3
	maxVersionsText = 400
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
		f.Part = nameVersions(b.Versions)
		found = append(found, f)
	}
	return found
}

func nameVersions(versions []api.PackageVersion) string {
	if len(versions) == 0 {
		return "all versions"
	}
	var names []string
	for _, v := range versions {
		names = append(names, v.Name+" "+v.Version)
	}
	names = slices.Compact(names)
	return text.Head(text.Some(names, len(names), namedVersions), maxVersionsText)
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
