package events

import (
	"slices"
	"strings"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/waits"
	"redflag/node/view"
)

// findBlocks returns a finding for each block that keeps something from a machine. Its agents are those that have failed.
func findBlocks(st *state.Machine) (found []state.Finding) {
	for _, b := range st.Blocks(nil) {
		if !b.Missing && len(b.Waiting) == 0 {
			continue
		}
		f := finding(api.EventUpdatesBlocked, b.Rollout, api.SeverityWarning)
		if b.Security && !b.AwaitsFix { // another subject, because the severity of an event never changes
			f = finding(api.EventUpdatesBlocked, b.Rollout+"/security", api.SeverityCritical)
		}
		f.Action, f.Artifact, f.Version = api.KindInstall, api.PatchesArtifact, b.Set
		f.Part = waits.NameVersions(b.Versions)
		if len(b.Agents) > 0 {
			f = about(f, decode(encode(st, b.Agents)))
		}
		found = append(found, f)
	}
	return found
}

// blockWords returns the words for api.EventUpdatesBlocked. The advice is that of the block as it is now.
func blockWords(st *state.Machine, e *state.Event) wording {
	words := wording{summary: "RedFlag no longer installs {part}, because {rollout} was stopped"}
	if e.Count > 0 {
		words.summary = "{machines}: an update failed there, so RedFlag no longer installs {part}; the update was {rollout}"
	}
	if e.State() == api.EventResolved {
		return words
	}
	blocks := st.Blocks(nil)
	if i := slices.IndexFunc(blocks, func(b api.PatchBlock) bool { return b.Rollout == headOf(e) }); i >= 0 {
		words.advice = stepOfBlock(&blocks[i])
	}
	return words
}

// stepOfBlock returns the next step for a block. Its alternative, to lift the block, comes only while another rollout waits.
func stepOfBlock(b *api.PatchBlock) string {
	if len(b.Waiting) > 0 {
		return b.Advice
	}
	step, _, _ := strings.Cut(b.Advice, "; ")
	return step
}

// describeBlock is describeFor for the event of a block and a reader with a scope. e has only the reader's agents.
func describeBlock(st *state.Machine, v *view.View, e *state.Event, limit int) (_ api.FleetEvent, ok bool) {
	out := describe(st, e, limit)
	seen, ok := v.Block(api.PatchBlock{Rollout: out.Rollout, Advice: out.Advice})
	if !ok {
		return api.FleetEvent{}, false
	}
	if out.Advice != "" {
		out.Advice = seen.Advice
	}
	return out, true
}
