package rollouts

import (
	"context"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/protocol"
)

// refuseRollback says why a rollout with NoRollback cannot be undone, and what to do instead.
func (ro *Rollouts) refuseRollback(of api.Rollout) error {
	st := ro.replica.State()
	if of.Artifact == api.PatchesArtifact && st.IsUpgrade(of.Version) {
		return api.Errorf(api.CodeConflict, "patch set %s is a release upgrade, which has no rollback", of.Version).
			WithHint("keep it from further machines with redflag rollout abort %s; repair the others, or restore their snapshots", of.ID)
	}
	err := irreversibleError(of.Artifact, of.Version)
	if st.StillAssigns(of.ID) {
		return err.WithHint("%s; to keep it from further machines: redflag rollout abort %s", err.Hint, of.ID)
	}
	return err
}

func irreversibleError(artifact, version string) *api.Error {
	return api.Errorf(api.CodeConflict, "nothing was rolled back: %s %s is signed with --no-rollback, as a point of no return", artifact, version).
		WithHint("roll out a corrected version, or restore the machines from your backups")
}

// irreversibleWaits warns of the members on which the install of an irreversible version waits for a newer agent.
func (ro *Rollouts) irreversibleWaits(ctx context.Context, e *state.CreateRollout, members *roaring.Bitmap) []string {
	if e.Kind != api.KindInstall || !ro.replica.State().IsIrreversible(e.Artifact, e.Version) {
		return nil
	}
	earlier, seen := roaring.New(), ro.survey(ctx).sighting
	for _, ordinal := range members.ToArray() {
		if !protocol.KeepsIrreversible(seen(ordinal).Protocol) {
			earlier.Add(ordinal)
		}
	}
	if earlier.IsEmpty() {
		return nil
	}
	return []string{"the agent is too old for a version with --no-rollback on " + ro.machines(earlier) + ", so the rollout waits there; update it: redflag agents update"}
}
