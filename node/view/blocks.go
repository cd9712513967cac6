package view

import (
	"slices"

	"redflag/api"
)

// askForRelease is the advice about a block for a reader who cannot end it.
const askForRelease = "newer versions are not blocked; an operator without a scope sees why these are blocked, and can unblock them"

// Block returns a block that holds for some of the reader's agents as the reader sees it. ok is false if the stopped
// rollout is that of others. Commands that wait for such a block still say so.
func (v *View) Block(b api.PatchBlock) (_ api.PatchBlock, ok bool) {
	if v.Whole() {
		return b, true
	}
	if !v.replica.State().IsControllable(b.Rollout, v.scope) {
		if _, err := v.Rollout(b.Rollout); err != nil {
			return api.PatchBlock{}, false
		}
		b.Advice = askForRelease
		if b.Reason != "" {
			b.Reason = Withheld
		}
	}
	if len(b.Agents) > 0 && !v.Has(b.Agents[0]) {
		b.Failure = ""
	}
	b.Agents = slices.DeleteFunc(slices.Clone(b.Agents), func(id string) bool { return !v.Has(id) })
	b.Released = slices.DeleteFunc(slices.Clone(b.Released), func(s api.Selector) bool { return !v.Inside(s) })
	if b.Scope != nil {
		b.Scope = new(v.Selector(*b.Scope))
	}
	return b, true
}
