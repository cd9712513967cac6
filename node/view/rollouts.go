package view

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/waits"
	"redflag/node/replica"
)

// Withheld stands for a reason that an operator has written, or the cluster has counted, about other agents too.
const Withheld = "the reason is not shown, because it is about other machines too"

// Rollout returns a rollout as the reader sees it, or an error with CodeNotFound.
func (v *View) Rollout(id string) (api.Rollout, error) {
	r, err := v.replica.Rollout(id)
	if err == nil && !v.Narrow(&r) {
		return api.Rollout{}, replica.NoRollout(id)
	}
	return r, err
}

// Narrow makes a rollout that of the reader's agents, and reports whether it concerns them.
func (v *View) Narrow(r *api.Rollout) bool {
	if v.Whole() {
		return true
	}
	st := v.replica.State()
	members := st.MembersOf(r.ID)
	own := roaring.And(members, v.Agents())
	inside := st.Steerable(r.ID, v.scope)
	switch {
	case inside && own.Equals(members):
		return true
	case !inside && own.IsEmpty():
		return false
	}
	st.Recount(r, own)
	if r.Partial = true; !inside {
		r.Selector, r.Plan.Waves, r.Plan.RegionOrder, r.CreatedBecause = v.Selector(r.Selector), nil, nil, ""
		if r.Reason != "" {
			r.Reason = Withheld
		}
	}
	r.Describe(time.Now())
	return true
}

// Wait returns why a command of a rollout waits, in words that name nobody else.
func (v *View) Wait(w api.Wait, rolloutID string) api.Wait {
	if v.Whole() {
		return w
	}
	switch w.Code {
	case waits.Turn, waits.Broken: // these begin with the other machine
		if other, _, _ := strings.Cut(w.Reason, " "); !v.Has(other) {
			w.Reason = waits.For(w.Code).Reason
		}
	case waits.Stopped:
		if !v.replica.State().Steerable(rolloutID, v.scope) {
			w.Reason = waits.For(w.Code).Reason
		}
	}
	return w
}

// told applies Wait to a reason that an agent has repeated. Old agents and log lines have no code.
func (v *View) told(commandID string, code api.WaitCode, reason string) string {
	if reason == "" {
		return ""
	}
	rollout, _, _ := api.SplitCommandID(commandID)
	return v.Wait(waits.Told(code, reason), rollout).Reason
}

// Hides reports whether the reader must not see a log line: one of another source, or with a reason that Wait withholds.
func (v *View) Hides(l api.LogLine) bool {
	if v.Whole() {
		return false
	}
	var line struct{ Command, Reason string }
	_ = json.Unmarshal(l.Line, &line) // other lines have no such reason
	return !v.Has(l.Source) || v.told(line.Command, "", line.Reason) != line.Reason
}

// Presence applies Wait to the reasons in an agent's last poll, which may be nil. It does not change p.
func (v *View) Presence(p *api.Presence) *api.Presence {
	if v.Whole() || p == nil {
		return p
	}
	out := *p
	out.Waiting, out.Progress = slices.Clone(p.Waiting), slices.Clone(p.Progress)
	for i, w := range out.Waiting {
		out.Waiting[i].Reason = v.told(w.CommandID, w.Code, w.Reason)
	}
	for i, g := range out.Progress {
		out.Progress[i].Waiting = v.told(g.CommandID, g.Code, g.Waiting)
	}
	return &out
}

// Assignments returns the assignments of the reader's agents.
func (v *View) Assignments() []api.Assignment {
	all := append([]api.Assignment{}, v.replica.State().AssignmentsIn(v.scope)...)
	for i := range all {
		all[i].Selector = v.Selector(all[i].Selector)
	}
	return all
}
