package rollouts

import (
	"context"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/text"
	"redflag/internal/wire/waits"
	"redflag/node/view"
)

// membersOf returns the machines that a new rollout will have. For a patch set it warns of those that it leaves out,
// of those that may not patch, and of the blocks that it meets.
func (ro *Rollouts) membersOf(ctx context.Context, e *state.CreateRollout) (members *roaring.Bitmap, warnings []string) {
	st := ro.replica.State()
	members = st.Selected(e.Selector)
	if e.Kind != api.KindInstall || e.Artifact != api.PatchesArtifact {
		return members, nil
	}
	if foreign := roaring.And(members, st.AgentsOfOtherReleases(e.Version)); !foreign.IsEmpty() {
		members.AndNot(foreign)
		warnings = append(warnings, fmt.Sprintf("the set is for other releases than that of %s, so the rollout leaves out these; "+
			"to update them, approve another set: redflag patches approve", ro.machines(foreign)))
	}
	if ids := ro.mayNotPatch(ctx, e.Selector, members); len(ids) > 0 {
		warnings = append(warnings, fmt.Sprintf("%s (%s) may not change the system, so the install fails there; %s",
			text.Counted(len(ids), "machine"), text.Some(ids, len(ids), namedMachines), waits.AllowPatching))
	}
	v := view.Of(ctx, ro.replica)
	stopping, passed := st.PreviewBlocks(e.ID, e.Version, members)
	for _, b := range stopping {
		warning := "the rollout waits, because " + waits.NameVersions(b.Versions) + " cannot override a block"
		if seen, ok := v.Block(b); ok {
			warning += ": " + whyBlocked(&seen) + "; " + seen.Advice
		}
		warnings = append(warnings, warning)
	}
	for _, b := range passed {
		warning := "the rollout installs " + waits.NameVersions(b.Versions) + " in spite of a block"
		if seen, ok := v.Block(b); ok {
			warning += ": " + whyBlocked(&seen)
		}
		warnings = append(warnings, warning)
	}
	return members, warnings
}

func whyBlocked(b *api.PatchBlock) string { return "rollout " + b.Rollout + " " + b.Cause.Words() }

// mayNotPatch returns the members that lack the permission to install packages.
func (ro *Rollouts) mayNotPatch(ctx context.Context, selector api.Selector, members *roaring.Bitmap) (ids []string) {
	selected := ro.presence.MayNotPatch(ctx, selector)
	if len(selected) == 0 {
		return nil
	}
	for _, agent := range ro.replica.State().AgentsOf(members) {
		if _, found := slices.BinarySearch(selected, agent.ID); found {
			ids = append(ids, agent.ID)
		}
	}
	return ids
}
