package conditions

import (
	"cmp"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
)

// rolloutPage is the number of rollouts that are read each time the state is locked.
const rolloutPage = 50

// failedRollout is a rollout that may have damaged machines.
type failedRollout struct {
	api.Rollout
	agents *roaring.Bitmap // those that have failed, or have a concern
}

func (r *failedRollout) concernOf(agent string) api.Concern {
	if i := slices.IndexFunc(r.Concerns, func(c api.Concern) bool { return c.AgentID == agent }); i >= 0 {
		return r.Concerns[i]
	}
	return api.Concern{}
}

// isDismissed reports whether a person has resolved an event about the rollout's failures after a time. Retries and
// follow-ups share the events of their original.
func (r *failedRollout) isDismissed(st *state.Machine, after time.Time) bool {
	original := cmp.Or(r.FollowUpOf, r.RetryOf)
	if rollout, _, ok := api.SplitCommandID(original); ok {
		original = rollout
	}
	for _, subject := range []string{r.ID, original} {
		for _, kind := range []api.EventKind{api.EventRolloutFailed, api.EventRolloutHarmed} {
			e, _ := st.LastEvent(state.EventKey{Kind: kind, Subject: subject})
			if e.ResolvedBy != "" && !e.ResolvedAt.Before(after) {
				return true
			}
		}
	}
	return false
}

// failedRollouts remembers the last result of read, because finding the failures of a rollout reads a row for each
// of its agents.
type failedRollouts map[string]failedRollout

// read returns the rollouts of the history that have failures.
func (known *failedRollouts) read(st *state.Machine) (all []failedRollout, _ error) {
	next := failedRollouts{}
	for before, more := uint64(0), true; more; more = before != 0 {
		var page []api.Rollout
		page, before = st.RolloutsBefore(before, rolloutPage)
		for _, r := range page {
			if r.Failures() == 0 || !canDamage(r.Kind) {
				continue
			}
			agents, err := known.agentsOf(st, &r)
			if err != nil && api.CodeOf(err) != api.CodeNotFound { // it may have left the history meanwhile
				return nil, err
			}
			next[r.ID] = failedRollout{r, orNone(agents)}
			all = append(all, next[r.ID])
		}
	}
	*known = next
	return all, nil
}

func (known *failedRollouts) agentsOf(st *state.Machine, r *api.Rollout) (*roaring.Bitmap, error) {
	if last, ok := (*known)[r.ID]; ok && last.MovedAt.Equal(r.MovedAt) && last.Failures() == r.Failures() {
		return last.agents, nil
	}
	members, _, err := st.FailedOf(r.ID)
	if err != nil {
		return nil, err
	}
	agents, err := state.DecodeAgents(members)
	if err != nil {
		return nil, err
	}
	for _, c := range r.Concerns {
		if ordinal, ok := st.Ordinal(c.AgentID); ok {
			agents.Add(ordinal)
		}
	}
	return agents, nil
}
