package conditions

import (
	"cmp"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/failures"
	"redflag/internal/wire/waits"
	"redflag/node/events"
	"redflag/node/patching/compliance"
)

// plan says what will bring a machine its updates or its restart, or why nothing will.
type plan struct {
	words string
	// next is what a person has to do. It is empty if the plan needs nobody.
	next string
	// rollout is the one that words name.
	rollout  string
	hasEvent bool
}

func (p plan) needsPerson() bool { return p.next != "" }

// planForUpdates returns the plan for the missing security updates of a machine. One update without a plan decides.
func (f *fleet) planForUpdates(a *api.Agent, missing []compliance.Update) plan {
	if i := slices.IndexFunc(missing, func(u compliance.Update) bool { return u.Kept != "" }); i >= 0 {
		return plan{words: missing[i].Name + " is kept back (" + missing[i].Kept.Words() + ")", next: Remedy(api.CaveatKeptBack, a.ID)}
	}
	if f.mayNotPatch()[a.ID] {
		return plan{words: "its agent may not install updates", next: waits.AllowPatching}
	}
	rollout, rest := broughtBy(f.st.ComingSets(a.ID), missing)
	if len(rest) == 0 {
		return plan{words: "rollout " + rollout + " will install them", rollout: rollout}
	}
	if i := slices.IndexFunc(rest, func(u compliance.Update) bool { return f.isBlocked(a, u) }); i >= 0 {
		return plan{
			words: "a stopped patch set blocks " + rest[i].Name, next: "see what has stopped it: redflag patches sets",
			hasEvent: f.hasEvent(api.EventUpdatesBlocked),
		}
	}
	return f.planOfPolicies(a, rest[0])
}

// broughtBy returns the updates that no coming set has, and the rollout that brings the first of the others.
func broughtBy(sets []state.ComingSet, missing []compliance.Update) (rollout string, rest []compliance.Update) {
	if len(sets) == 0 {
		return "", missing
	}
	for _, u := range missing {
		i := slices.IndexFunc(sets, func(s state.ComingSet) bool { return slices.ContainsFunc(u.Versions(), s.Has) })
		if i < 0 {
			rest = append(rest, u)
			continue
		}
		rollout = cmp.Or(rollout, sets[i].Rollout)
	}
	return rollout, rest
}

func (f *fleet) isBlocked(a *api.Agent, u compliance.Update) bool {
	for i := range f.blocks {
		b := &f.blocks[i]
		inScope := b.Scope == nil || b.Scope.Matches(a)
		released := slices.ContainsFunc(b.Released, func(s api.Selector) bool { return s.Matches(a) })
		if inScope && !released && slices.Contains(b.Versions, u.PackageVersion) {
			return true
		}
	}
	return false
}

// planOfPolicies returns the next patch day of a machine, given its oldest update. A policy that has stopped running
// plans nothing, and neither does one that has left that update out.
func (f *fleet) planOfPolicies(a *api.Agent, oldest compliance.Update) plan {
	best := plan{words: "nothing is planned to install them", next: "schedule regular patching: redflag patches setup"}
	var first time.Time
	for i := range f.policies {
		p := &f.policies[i]
		if p.Selector.IsEmpty() || !p.Selector.Matches(a) {
			continue
		}
		if obstacle := f.obstacleOf(p, oldest); obstacle.needsPerson() {
			if best.needsPerson() {
				best = obstacle
			}
			continue
		}
		if len(p.Next) > 0 && (first.IsZero() || p.Next[0].Before(first)) {
			first = p.Next[0]
			best = plan{words: "its next patch day is " + first.Format(time.DateOnly)}
		}
	}
	return best
}

// longestDelay is how old an update may be on a patch day that leaves it for the next one, for example to let it age.
const longestDelay = 14 * 24 * time.Hour

// obstacleOf returns why a policy will not install an update. It needs no person if the policy may.
func (f *fleet) obstacleOf(p *api.PolicyStatus, u compliance.Update) plan {
	if p.Silent || !p.Missed.IsZero() || p.Failure.Message != "" {
		return plan{
			words: "its policy does not run as it should", next: "see why: redflag upcoming",
			hasEvent: f.hasEvent(api.EventPolicyFailed, api.EventPolicyMissed),
		}
	}
	if p.Pause != nil { // without its reason, which a reader with a scope may not see
		return plan{
			words: "its policy " + p.Name + " is paused since " + p.Pause.Since.UTC().Format(time.DateOnly),
			next:  "to patch again: redflag policies resume " + p.Name, hasEvent: f.hasEvent(api.EventPolicyPaused),
		}
	}
	day, err := time.Parse(time.DateOnly, p.Date)
	if err == nil && p.Result != "" && day.Sub(u.Since) > longestDelay {
		return plan{words: "its policy has left out " + u.Name + " on " + p.Date, next: "see why, on the computer that runs the policy: redflag patches run --dry-run"}
	}
	return plan{}
}

// course is an unfinished rollout that changes machines.
type course struct {
	state.RemainingWork
	members  *roaring.Bitmap
	restarts bool
}

func (c *course) installsPatches() bool {
	return c.Kind == api.KindInstall && c.Artifact == api.PatchesArtifact
}

func readCourses(st *state.Machine, restarts func(api.Kind, string, string) api.RebootPolicy) (all []course) {
	for _, c := range st.RemainingWork("") {
		if !c.Kind.ChangesMachine() {
			continue
		}
		members := c.Released.Clone()
		for _, wave := range c.Later {
			members.Or(wave.Candidates)
		}
		all = append(all, course{c, members, restarts(c.Kind, c.Artifact, cmp.Or(c.Undoes, c.Version)) != api.RebootNever})
	}
	return all
}

// coming returns the first fitting rollout that will reach a machine without a person's help, or "".
func (f *fleet) coming(ordinal uint32, fits func(*course) bool) string {
	for i := range f.courses {
		c := &f.courses[i]
		if fits(c) && c.members.Contains(ordinal) && c.Verdict(ordinal, f.now).EndsBy != api.EndsByPerson {
			return c.ID
		}
	}
	return ""
}

// planForRestart returns the plan for a machine that runs old code. The next patch day is none, because a machine
// without new updates gets no set.
func (f *fleet) planForRestart(a *api.Agent, ordinal uint32, why string) plan {
	if failures.WhyDeferred(why) != "" { // a rollout would meet the same obstacle
		return plan{words: "it waits for a person", next: events.RebootAdvice(a.ID)}
	}
	if id := f.coming(ordinal, func(c *course) bool { return c.restarts }); id != "" {
		return plan{words: "rollout " + id + " can restart it", rollout: id}
	}
	return plan{words: "no restart is planned", next: Remedy(api.CaveatRestart, a.ID)}
}
