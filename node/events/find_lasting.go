package events

import (
	"slices"
	"strings"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
)

// An event is resolved when the leader no longer finds its problem. But a problem also drops out of sight when its
// evidence is deleted or goes stale. The functions of this file keep such events open.

// outliving returns the findings of a kind whose rollouts the history no longer has, for the machines that are
// still enrolled and on which no later rollout has succeeded. The caller holds rs.mu.
func (rs *results) outliving(st *state.Machine, kind api.EventKind, all []api.Rollout) (found []state.Finding, err error) {
	for _, e := range st.UnresolvedEvents() {
		if e.Kind != kind || !outlivesRollout(st, e) {
			continue
		}
		later := slices.DeleteFunc(slices.Clone(all), func(r api.Rollout) bool { return r.CreatedAt.Before(e.OpenedAt) })
		left, err := rs.withoutFixed(st, decode(e.Agents), &api.Rollout{Kind: e.Action, Artifact: e.Artifact}, e.Subject, later)
		if err != nil {
			return nil, err
		}
		if !left.IsEmpty() {
			found = append(found, about(e.Finding, left))
		}
	}
	return found, nil
}

// findOldHarm is outliving for api.EventRolloutHarmed.
func (rs *results) findOldHarm(st *state.Machine, all []api.Rollout) ([]state.Finding, error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.outliving(st, api.EventRolloutHarmed, all)
}

// outlivedAdvice replaces advice that names a deleted rollout.
const outlivedAdvice = "check the machines: redflag agents show {first}; if they work, close this alert: redflag events resolve {id}"

// outlivesRollout reports whether an event is about the failures of a rollout that the history no longer has.
func outlivesRollout(st *state.Machine, e *state.Event) bool {
	if e.Kind != api.EventRolloutFailed && e.Kind != api.EventRolloutHarmed {
		return false
	}
	_, kept := st.Rollout(e.Subject)
	if kept && e.Part != "" && e.Part != e.Subject {
		_, kept = st.Rollout(e.Part)
	}
	return !kept
}

// stillBlind adds to the result of findBlind the machines that had a cause, and no good scan since: a scan that fails
// or is missing does not show that the cause has gone.
func stillBlind(st *state.Machine, found []state.Finding, now time.Time) []state.Finding {
	for _, e := range st.UnresolvedEvents() {
		_, cause, _ := strings.Cut(e.Subject, "/")
		if e.Kind != api.EventSecurityUnknown || api.CaveatCause(cause) == api.CaveatNoScan {
			continue
		}
		i := slices.IndexFunc(found, func(f state.Finding) bool { return f.EventKey == e.EventKey })
		current := roaring.New()
		if i >= 0 {
			current = decode(found[i].Agents)
		}
		unproved := withoutGoodScan(st, roaring.AndNot(decode(e.Agents), current), now)
		if api.CaveatCause(cause) == api.CaveatUnjudged { // any other cause hides it
			unproved.Or(withUnjudged(st, roaring.AndNot(decode(e.Agents), current)))
		}
		switch {
		case unproved.IsEmpty():
		case i >= 0:
			found[i] = about(found[i], roaring.Or(current, unproved))
		default:
			found = append(found, about(e.Finding, unproved))
		}
	}
	return found
}

// withoutGoodScan returns those of some agents whose last scan has failed, or is too old.
func withoutGoodScan(st *state.Machine, agents *roaring.Bitmap, now time.Time) *roaring.Bitmap {
	out := roaring.New()
	for ordinal, a := range st.AgentsOf(agents) {
		inv, scanned := st.Inventory(a.ID) // a revoked agent has none
		if scanned && (inv.Unknown() || inv.BlindAt(now).Cause == api.CaveatNoScan) {
			out.Add(ordinal)
		}
	}
	return out
}

// Unchanged returns the findings of the unresolved events of some kinds, for a node that cannot check them.
func Unchanged(st *state.Machine, kinds ...api.EventKind) (found []state.Finding) {
	for _, e := range st.UnresolvedEvents() {
		if slices.Contains(kinds, e.Kind) {
			found = append(found, e.Finding)
		}
	}
	return found
}
