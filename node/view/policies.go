package view

import (
	"time"

	"redflag/api"
)

// Policies returns the policies for some of the reader's agents. A reader of the whole fleet who selects all agents also
// gets those that match none.
func (v *View) Policies(among api.Selector) []api.PolicyStatus {
	st := v.replica.State()
	selected := st.Selected(among)
	everything := v.Whole() && selected.Equals(st.Selected(v.All()))
	seen := []api.PolicyStatus{}
	for _, p := range st.Policies(time.Now()) {
		if everything || !p.Selector.IsEmpty() && st.Selected(p.Selector).Intersects(selected) {
			seen = append(seen, v.policy(p))
		}
	}
	return seen
}

// policy hides the texts of a run from a reader with a scope, because they can name the machines and sources of others.
func (v *View) policy(p api.PolicyStatus) api.PolicyStatus {
	if v.Whole() {
		return p
	}
	const hint = "an operator who sees the whole fleet can read why"
	own := api.PolicyReport{Selector: v.Selector(p.Selector), Date: p.Date, Next: p.Next, Result: p.Result}
	if _, err := v.Rollout(p.Set); err == nil {
		own.Set = p.Set
	}
	if p.Failure.Message != "" {
		own.Failure = api.PolicyProblem{Message: "its last run has failed", Hint: hint}
	}
	if p.LeftOut.Message != "" {
		own.LeftOut = api.PolicyProblem{Message: "a repository is left out", Hint: hint}
	}
	p.PolicyReport = own
	p.By = ""
	p.OtherTimer = nil
	if p.Pause != nil {
		p.Pause = &api.PolicyPause{Since: p.Pause.Since}
	}
	return p
}
