package view

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/waits"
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
	if v.Foreign(r.ID) {
		return false
	}
	st := v.replica.State()
	members := st.MembersOf(r.ID)
	own := v.Among(members, r.ID, r.CreatedAt)
	inside := st.IsControllable(r.ID, v.scope) && v.Owned(r.Selector, r.CreatedAt)
	switch {
	case inside && own.Equals(members):
		return true
	case !inside && own.IsEmpty():
		return false
	}
	st.Recount(r, own)
	r.Partial = true
	r.StandIns = slices.DeleteFunc(slices.Clone(r.StandIns), func(id string) bool { return !v.Has(id) })
	if !inside {
		r.CreatedBy = v.Author(r.CreatedBy)
		r.Selector, r.Plan.Waves, r.Plan.RegionOrder, r.CreatedBecause = v.Selector(r.Selector), nil, nil, ""
		if r.Reason != "" {
			r.Reason, r.Cause = Withheld, ""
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
	case waits.Turn, waits.Broken:
		if !v.Has(w.Machine) { // also if it is not known which machine the words name
			w.Reason, w.Machine = waits.For(w.Code).Reason, ""
		}
	case waits.Blocked: // its words name another rollout
		w.Reason = waits.For(w.Code).Reason
	case waits.Stopped:
		if !v.replica.State().IsControllable(rolloutID, v.scope) {
			w.Reason = waits.For(w.Code).Reason
		}
	}
	return w
}

// NarrowCourse applies Wait to the verdicts of a course, which only one goroutine may then use.
func (v *View) NarrowCourse(c *state.RemainingWork) {
	verdict := c.Verdict
	shown := map[api.Wait]api.Wait{} // most members have the same
	c.Verdict = func(ordinal uint32, now time.Time) api.Wait {
		w := verdict(ordinal, now)
		if _, ok := shown[w]; !ok {
			shown[w] = v.Wait(w, c.ID)
		}
		return shown[w]
	}
}

// told applies Wait to what a node has told, or an agent has repeated.
func (v *View) told(w api.Waiting) api.Waiting {
	if w.Reason == "" {
		return w
	}
	rollout, _, _ := api.SplitCommandID(w.CommandID)
	why := waits.Told(cmp.Or(w.Code, codeOf(w.Reason)), w.Reason)
	why.Machine = w.Machine
	why = v.Wait(why, rollout)
	w.Reason, w.Machine = why.Reason, why.Machine
	return w
}

// withheldPhrases has a part of each reason that Wait may withhold.
var withheldPhrases = []struct {
	part string
	code api.WaitCode
}{
	{"the rollout is paused", waits.Stopped},
	{"the rollout is halted", waits.Stopped},
	{"is blocked, because", waits.Blocked},
	{"to go on without it", waits.Broken},
	{"has the turn", waits.Turn},
	{"runs a voting node", waits.Turn},
}

// codeOf returns the code of a reason that comes without one, as in a log line, if Wait may withhold that reason.
func codeOf(reason string) api.WaitCode {
	for _, p := range withheldPhrases {
		if strings.Contains(reason, p.part) {
			return p.code
		}
	}
	return ""
}

// Hides reports whether the reader must not see a log line: one of another source, of an earlier owner, or with
// a reason that Wait withholds.
func (v *View) Hides(l api.LogLine) bool {
	if v.Whole() {
		return false
	}
	var line struct{ Command, Reason string }
	_ = json.Unmarshal(l.Line, &line) // other lines have no such reason
	rollout, _, ofCommand := api.SplitCommandID(line.Command)
	if l.At.Before(v.OwnedSince(l.Source)) || (ofCommand && v.Foreign(rollout)) {
		return true
	}
	return !v.Has(l.Source) || v.told(api.Waiting{CommandID: line.Command, Reason: line.Reason}).Reason != line.Reason
}

// Presence returns what the reader may see of an agent's last poll, which may be nil. It does not change p.
func (v *View) Presence(p *api.Presence) *api.Presence {
	if v.Whole() || p == nil {
		return p
	}
	out := *p
	out.Machine.Labels = v.machineLabels(p)
	out.Waiting, out.Progress = slices.Clone(p.Waiting), slices.Clone(p.Progress)
	for i, w := range out.Waiting {
		out.Waiting[i] = v.told(w)
	}
	for i, g := range out.Progress {
		out.Progress[i].Waiting = v.told(api.Waiting{CommandID: g.CommandID, Code: g.Code, Reason: g.Waiting}).Reason
	}
	return &out
}

// Assignments returns the assignments of the reader's agents.
func (v *View) Assignments() []api.Assignment {
	all := append([]api.Assignment{}, v.replica.State().AssignmentsIn(v.scope)...)
	all = slices.DeleteFunc(all, func(a api.Assignment) bool { return v.Foreign(a.Rollout) })
	for i := range all {
		if !v.Owned(all[i].Selector, all[i].Since) {
			all[i].CreatedBy = v.Author(all[i].CreatedBy)
		}
		all[i].Selector = v.Selector(all[i].Selector)
	}
	return all
}
