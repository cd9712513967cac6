package events

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
)

// results caches the agents on which rollouts have failed and succeeded, because finding them means reading
// one row per agent. The zero value is ready, and safe for concurrent use.
type results struct {
	mu         sync.Mutex
	last, this map[string]result // the results used in the last round and in this round, by rollout

	lastJournals, journals map[string]journalCheck // likewise
}

type result struct {
	finished, failures int
	failed, succeeded  *roaring.Bitmap
}

// nextRound forgets the results that the last round has not used.
func (rs *results) nextRound() {
	rs.last = rs.this
	rs.this = map[string]result{}
}

func (rs *results) of(st *state.Machine, r *api.Rollout) (result, error) {
	res := cmp.Or(rs.this[r.ID], rs.last[r.ID])
	if res.failed == nil || res.finished != Finished(r) || res.failures != r.Failures() {
		failed, _, err := st.FailedOf(r.ID)
		if err != nil {
			return res, err
		}
		good, _, err := st.SucceededOf(r.ID)
		if err != nil {
			return res, err
		}
		res = result{Finished(r), r.Failures(), roaring.AndNot(decode(failed), st.AbsentAgentsOf(r.ID)), decode(good)}
	}
	rs.this[r.ID] = res
	return res, nil
}

// Failures returns the failed rollouts that nobody has dealt with, even if the leader has not recorded
// them yet. The health check therefore reflects a rollout as soon as the rollout finishes.
func (ev *Events) Failures(rollouts []api.Rollout) ([]api.FleetEvent, error) {
	st := ev.cfg.Replica.State()
	found, err := ev.results.findFailed(st, rollouts, ev.cfg.Clock())
	return describeFindings(st, found), err
}

// findFailed returns one finding for each rollout with unfixed failures. Follow-ups and retries count
// as part of the original rollout. all must be sorted, newest first.
func (rs *results) findFailed(st *state.Machine, all []api.Rollout, now time.Time) ([]state.Finding, error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.nextRound()
	rs.lastJournals, rs.journals = rs.journals, map[string]journalCheck{}
	found, origins := map[string]state.Finding{}, map[string]string{}
	old, err := rs.outliving(st, api.EventRolloutFailed, all)
	if err != nil {
		return nil, err
	}
	for _, f := range old {
		found[f.Subject] = f
	}
	for i := range slices.Backward(all) {
		r := &all[i]
		origin := originOf(r, origins)
		if !rs.needsAttention(st, r, origin, now) {
			continue
		}
		left, err := rs.unfixed(st, r, origin, all[:i])
		if err != nil {
			return nil, err
		}
		if left.IsEmpty() || dismissed(st, origin, r, left) {
			continue
		}
		f, ok := found[origin]
		if !ok {
			f = failureOf(r, origin)
		}
		f = about(f, roaring.Or(left, decode(f.Agents)))
		f.Of, f.Part = max(f.Of, f.Count), r.ID
		found[origin] = f
	}
	return slices.SortedFunc(maps.Values(found), func(a, b state.Finding) int { return cmp.Compare(a.Subject, b.Subject) }), nil
}

// originOf returns the rollout that r follows up or retries, or else r itself. It adds the result to
// origins, which holds the origins of older rollouts.
func originOf(r *api.Rollout, origins map[string]string) string {
	parent := parentOf(r)
	origins[r.ID] = cmp.Or(origins[parent], parent, r.ID)
	return origins[r.ID]
}

// parentOf returns the rollout that r follows up or retries, or "".
func parentOf(r *api.Rollout) string {
	parent := cmp.Or(r.FollowUpOf, r.RetryOf)
	if rollout, _, ok := api.SplitCommandID(parent); ok {
		return rollout
	}
	return parent
}

// needsAttention reports whether a rollout has failures that no resolved event covers. Aborted rollouts
// and rehearsals do not count, because their operator already knows of the failures.
func (rs *results) needsAttention(st *state.Machine, r *api.Rollout, origin string, now time.Time) bool {
	if r.Failures() == 0 || r.State == api.RolloutCancelled || r.Kind == api.KindRehearsePatches {
		return false
	}
	last, ok := st.LastEvent(state.EventKey{Kind: api.EventRolloutFailed, Subject: origin})
	if ok && last.State() != api.EventResolved {
		return true
	}
	isNews := now.Sub(r.MovedAt) <= recent && r.MovedAt.After(last.ResolvedAt)
	return isNews && (settled(r) || rs.lostJournal(st, r))
}

// journalCheck says whether a lost journal is among some number of a rollout's failures.
type journalCheck struct {
	failures int
	lost     bool
}

// lostJournal reports whether a rollout has left a machine in an unknown state, which must not wait for the
// rollout's end. A halt has its own event.
func (rs *results) lostJournal(st *state.Machine, r *api.Rollout) bool {
	if r.State == api.RolloutHalted {
		return false
	}
	check := rs.lastJournals[r.ID]
	if check.failures != r.Failures() {
		lost, err := st.HasLostJournal(r.ID)
		if err != nil {
			return false // the next round reads it again
		}
		check = journalCheck{failures: r.Failures(), lost: lost}
	}
	rs.journals[r.ID] = check
	return check.lost
}

// dismissed reports whether an operator has resolved the event about these same failures. The
// rollout may have progressed since then, because an agent that was offline has caught up.
func dismissed(st *state.Machine, origin string, r *api.Rollout, failed *roaring.Bitmap) bool {
	last, _ := st.LastEvent(state.EventKey{Kind: api.EventRolloutFailed, Subject: origin})
	return last.ResolvedBy != "" && r.CreatedAt.Before(last.ResolvedAt) && roaring.AndNot(failed, decode(last.Agents)).IsEmpty()
}

// unfixed returns the agents on which r has failed and no later rollout of the same thing has
// succeeded, or that are still unhealthy. A rollback of r fixes all of them.
func (rs *results) unfixed(st *state.Machine, r *api.Rollout, origin string, later []api.Rollout) (*roaring.Bitmap, error) {
	res, err := rs.of(st, r)
	if err != nil {
		return nil, err
	}
	return rs.withoutFixed(st, res.failed, r, origin, later)
}

// withoutFixed is unfixed for known agents. It needs only the kind and the artifact of r.
func (rs *results) withoutFixed(st *state.Machine, failed *roaring.Bitmap, r *api.Rollout, origin string, later []api.Rollout) (*roaring.Bitmap, error) {
	left := roaring.And(failed, st.EnrolledAgents())
	unhealthy := st.UnhealthyAgents(r.Artifact)
	for i := 0; i < len(later) && !left.IsEmpty(); i++ {
		next := &later[i]
		if next.RollbackOf == origin {
			return roaring.New(), nil
		}
		same := next.Artifact == r.Artifact && (next.Kind == r.Kind || next.Kind == api.KindInstall || next.Kind == api.KindRollback)
		if !same || next.State == api.RolloutRunning && next.Working() > maxWorking {
			continue
		}
		res, err := rs.of(st, next)
		if err != nil {
			return nil, err
		}
		left.AndNot(roaring.AndNot(res.succeeded, unhealthy))
	}
	return left, nil
}

// maxWorking postpones reading a rollout's results while more than this many agents are working:
// the results would have to be read again in every round.
const maxWorking = 100

// failureOf returns the finding for a failed rollout. The finding is critical if an operator started
// the change and it has not succeeded on any agent.
func failureOf(r *api.Rollout, origin string) state.Finding {
	f := ofRollout(api.EventRolloutFailed, api.SeverityWarning, r, 0, r.Agents)
	f.Subject = origin
	if succeeded(r) == 0 && r.ID == origin && !r.Kind.OnlyReads() {
		f.Severity = api.SeverityCritical
	}
	return f
}
