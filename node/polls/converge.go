package polls

import (
	"context"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/node/presence"
)

// Time between two follow-ups for the same assignment on the same agent. The first one comes at
// once. The wait doubles while the agent still differs, so that a machine on which the version
// never stays does not install it with every poll.
const (
	followUpBase  = 10 * time.Minute
	followUpLimit = 24 * time.Hour
)

// converge compares what an agent has installed with what is assigned to it, and with follow creates a
// command for each version that is missing. Usually nothing is: then it only reads memory.
func (pl *Polls) converge(ctx context.Context, seen *api.Presence, follow bool) {
	var before []api.Drift
	if last := pl.presence.Last(seen.AgentID); last != nil {
		before = last.Drift
	}
	lacks := pl.metadata.Lacks(seen.AgentID, seen)
	if missed := pl.missedDays(seen.AgentID, lacks); follow && len(missed) > 0 {
		follow = pl.noteLate(ctx, missed)
		lacks = pl.metadata.Lacks(seen.AgentID, seen)
	}
	for _, d := range lacks {
		drift := presence.DriftOf(before, &d)
		if drift.Since.IsZero() {
			drift.Since = seen.LastPoll
		}
		if follow && d.Due && (d.Undo || !presence.IsNewer(&d)) && !seen.LastPoll.Before(drift.Next) {
			pl.followUp(ctx, seen, &d, &drift)
		}
		seen.Drift = append(seen.Drift, drift)
	}
	for _, b := range before { // the wait still counts if the agent loses the version again
		if seen.LastPoll.Before(b.Next) && !slices.ContainsFunc(seen.Drift, func(d api.Drift) bool { return presence.SameDrift(d, b) }) {
			b.Since = time.Time{}
			seen.Drift = append(seen.Drift, b)
		}
	}
}

// missedDays returns an entry for each patch day for which an agent is late, unless the state knows that.
func (pl *Polls) missedDays(agentID string, lacks []api.Desired) (missed []state.NoteLate) {
	for _, d := range lacks {
		if d.Artifact == api.PatchesArtifact && pl.replica.State().HasMissedPatchDay(agentID, d.Rollout) {
			missed = append(missed, state.NoteLate{AgentID: agentID, Rollout: d.Rollout})
		}
	}
	return missed
}

// noteLate replicates such entries, and reports whether it has. Otherwise the next poll tries again.
func (pl *Polls) noteLate(ctx context.Context, missed []state.NoteLate) bool {
	for _, entry := range missed {
		if _, err := pl.replica.Propose(ctx, state.TypeNoteLate, entry); err != nil {
			telemetry.For(ctx, pl.log).Warn("late machine not noted", telemetry.KeyAgent, entry.AgentID, telemetry.KeyError, err)
			return false
		}
	}
	return true
}

func (pl *Polls) followUp(ctx context.Context, seen *api.Presence, d *api.Desired, drift *api.Drift) {
	log := telemetry.For(ctx, pl.log).With(telemetry.KeyAgent, seen.AgentID, "artifact", drift.Artifact)
	entry := state.FollowUp{AgentID: seen.AgentID, Artifact: d.Artifact}
	if d.Undo {
		entry.Undoes = d.Installed
	} else {
		entry.Rollout = d.Rollout
	}
	if _, err := pl.replica.Propose(ctx, state.TypeFollowUp, entry); err != nil {
		log.Warn("catch-up not created", telemetry.KeyError, err) // the next poll tries again
		return
	}
	wait := followUpLimit
	if drift.Tries < 8 {
		wait = min(wait, followUpBase<<drift.Tries)
	}
	drift.Tries, drift.Next = drift.Tries+1, seen.LastPoll.Add(wait)
	log.Info("agent does not have its assigned version, catch-up created", "tries", drift.Tries, "undoes", entry.Undoes)
}
