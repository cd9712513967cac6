package simulation

import (
	"slices"
	"time"

	"redflag/api"
	"redflag/e2e/simtest"
)

// This file has the checks of which machines may get a version.

func (j *judge) checkStop(c *change) {
	for _, s := range c.order.stops {
		if c.Rollback || !(simtest.Spans{s.Span}).Has(c.Began) || j.retried(c.order, c.on, s.From, c.Began) {
			continue
		}
		if j.heard(c.on, s.From, c.Began) {
			j.began(ruleStop, c, "although %s was %s", c.order.id, s.kind)
			return
		}
		if j.heardOfStop(c.on, s.From, c.Began) {
			j.began(ruleCutOff, c, "although its node knew that %s was %s", c.order.id, s.kind)
			return
		}
	}
}

// checkReturn requires that a machine gets a version again only if the operator has asked for it since its rollback.
func (j *judge) checkReturn(c *change) {
	o := c.order
	if c.Rollback {
		return
	}
	for _, back := range c.on.before(c.Release.Artifact, c.Began) {
		if !back.Rollback || back.Release != c.Release || back.order == nil {
			continue
		}
		since := back.order.at
		if o.at.Before(since) && !between(o.resumes, since, c.Began) && !j.retried(o, c.on, since, c.Began) {
			j.began(ruleReturn, c, "from %s, although %s had rolled it back", o.id, back.order.id)
			return
		}
	}
}

// checkSelected requires that a rollback with --to changes only selected machines, and keeps its version from them.
func (j *judge) checkSelected(c *change) {
	o, m := c.order, c.on
	if o.selects && !j.matches(o.to, m.Name, o.at) && !j.matches(o.to, m.Name, c.Began) {
		j.began(ruleSelected, c, "although it did not match %s", o.to)
	}
	for _, back := range j.orders {
		keptAway := back.selects && back.undoes == o && j.matches(back.to, m.Name, back.at) && j.matches(back.to, m.Name, c.Began)
		if keptAway && j.heard(m, back.at, c.Began) && !j.retried(o, m, back.at, c.Began) {
			j.began(ruleSelected, c, "although %s had selected it", back.id)
		}
	}
}

// members returns the machines that an order has selected when it was typed.
func (j *judge) members(o *order) []*machine {
	return slices.DeleteFunc(slices.Clone(j.machines), func(m *machine) bool { return !j.matches(o.to, m.Name, o.at) })
}

// canary reports whether a machine has had the labels of an order's first wave since the order.
func (j *judge) canary(o *order, m *machine) bool {
	labels := api.Selector{Labels: o.waves[0].Labels}
	return j.matches(labels, m.Name, o.at) || slices.ContainsFunc(j.labels[m.Name], func(l labelled) bool {
		return l.since.After(o.at) && j.matches(labels, m.Name, l.since)
	})
}

// firstWave returns the size of an order's first wave, or 0 if it has only one wave.
func (j *judge) firstWave(o *order) int {
	if len(o.waves) == 0 {
		return 0
	}
	members := j.members(o)
	size := o.waves[0].Size(len(members))
	for _, m := range members {
		if labels := o.waves[0].Labels; len(labels) > 0 && j.matches(api.Selector{Labels: labels}, m.Name, o.at) {
			size++
		}
	}
	return size % max(1, len(members))
}

// checkWave requires that no machine beyond the first wave begins before some machine has run the release for the soak.
func (j *judge) checkWave(c *change) {
	o := c.order
	size := j.firstWave(o)
	if size == 0 || c.Rollback || between(o.resumes, o.at, c.Began) {
		return
	}
	if j.repairs(c) {
		return
	}
	begun := map[*machine]bool{c.on: true}
	for _, m := range j.machines {
		for _, other := range m.changes {
			if other.proves(o, c.Began) {
				return
			}
			left := other.Succeeded() && o.release.Artifact != api.PatchesArtifact && m.latest(o.release.Artifact, c.Began.Add(time.Second)) != other // for another version
			earlier := other.order == o && !other.Began.After(c.Began)
			counts := !left && !other.Unhealthy && !m.setUpBetween(other.Began, c.Began)
			if earlier && counts && !j.repairs(other) {
				begun[m] = true
			}
		}
	}
	switch named := len(o.waves[0].Labels) > 0; {
	case named && j.canary(o, c.on):
	case named && !j.mayReplaceCanaries(o, c.Began):
		j.began(ruleWaves, c, "before a canary of %s had proved it", o.id)
	case o.release.Artifact == api.PatchesArtifact && size == 1: // see checkStandIn
	case len(begun) > size:
		j.began(ruleWaves, c, "before a machine of the first wave of %s had proved it", o.id)
	}
}

// mayReplaceCanaries reports whether another machine may go first at a time. That needs a default plan or a patch set, and
// each canary must have been offline, have finished, or be held up by a neighbour.
func (j *judge) mayReplaceCanaries(o *order, at time.Time) bool {
	isAvailable := func(m *machine) bool {
		finished := slices.ContainsFunc(j.commandsOf(o, m), func(c api.Command) bool { return c.State.Terminal() && !c.EndedAt.After(at) })
		return j.canary(o, m) && !finished && j.online(m, o.at.Add(-j.pollGap(m, at)), at) && !slices.ContainsFunc(j.neighbours(m), j.mayKeepItsTurn)
	}
	return (o.defaultWaves || o.release.Artifact == api.PatchesArtifact) && !slices.ContainsFunc(j.members(o), isAvailable)
}

// repairs reports whether a change in turns goes to a machine that another version has left broken. Such a machine may
// join any wave, because its neighbours wait for it.
func (j *judge) repairs(c *change) bool {
	for _, last := range slices.Backward(c.on.before(c.Release.Artifact, c.Began)) {
		if last.order != c.order {
			broken := last.Unhealthy || j.wasSilent(last) || !j.brokeAt(last, false).IsZero()
			return broken && (c.takesTurns() || c.order.half)
		}
	}
	return false
}

// proves reports whether a change has shown by a time that the release of an order works.
func (c *change) proves(o *order, at time.Time) bool {
	same := c.Release == o.release || slices.ContainsFunc(c.Packages, func(p simtest.Package) bool { return slices.Contains(o.release.Packages, p) })
	if !same || c.Rollback || c.Worked.IsZero() {
		return false
	}
	if c.Release == o.release && (c.Unhealthy || c.breaksIn(o.soak)) {
		return false
	}
	return !c.Worked.Add(o.soak - grace).After(at)
}

// breaksIn reports whether a release breaks on its machine so early that a soak must notice.
func (c *change) breaksIn(soak time.Duration) bool {
	return !c.Rollback && c.Fault == simtest.Breaks && soak >= simtest.BreaksAfter+noticing
}

// noticing is how long an agent may take to find that a version has broken, and to report that.
const noticing = 5 * time.Minute

// checkLateFailures requires that no machine begins after two late ones have failed within the first week of follow-ups.
func (j *judge) checkLateFailures(c *change) {
	o := c.order
	if c.Rollback || len(o.retries) > 0 || between(o.resumes, o.at, c.Began) {
		return
	}
	week := c.Began
	for _, r := range j.rollouts {
		if r.FollowUpOf == o.id && r.CreatedAt.Add(7*simtest.Day).Before(week) {
			week = r.CreatedAt.Add(7 * simtest.Day)
		}
	}
	failed, systems := 0, 0
	for _, m := range j.machines {
		systems += len(m.Set)
		if slices.ContainsFunc(m.changes, func(f *change) bool {
			reported := f.Undone.Add(grace)
			return f.order == o && j.late(f) && f.Fault == simtest.Fails && !f.Undone.IsZero() && reported.Before(week) &&
				j.online(m, f.Began.Add(-j.pollGap(m, f.Began)), reported) && j.heard(c.on, reported, c.Began)
		}) {
			failed++
		}
	}
	if failed >= 2 && failed*100 > o.failures*systems {
		j.began(ruleLate, c, "after it had failed on late machines")
	}
}

func (j *judge) checkSelector(c *change) {
	o, m := c.order, c.on
	if c.Rollback {
		return
	}
	var left time.Time
	for _, l := range j.labels[m.Name] {
		if !l.since.After(c.Began) && !j.matches(o.to, m.Name, l.since) && left.IsZero() {
			left = l.since
		} else if !l.since.After(c.Began) && j.matches(o.to, m.Name, l.since) {
			left = time.Time{}
		}
	}
	if !left.IsZero() && j.heard(m, left, c.Began) {
		j.began(ruleSelector, c, "although it did not match %s", o.to)
	}
	if by, at := j.replaced(o, m, c.Began); by != "" && !j.retried(o, m, at, c.Began) {
		j.began(ruleSelector, c, "although %s had replaced it", by)
	}
}

// replaced returns the version that RedFlag has said to replace an order on a machine before a time, and when.
func (j *judge) replaced(o *order, m *machine, before time.Time) (by string, at time.Time) {
	for _, c := range j.commandsOf(o, m) {
		if c.State == api.StateCancelled && c.ReplacedBy != "" && c.EndedAt.Before(before) && !m.setUpBetween(c.EndedAt, before) {
			return c.ReplacedBy, c.EndedAt
		}
	}
	return "", at
}

// checkLateSoak requires that the agent of a late machine goes on with the health checks.
func (j *judge) checkLateSoak(c *change) {
	o, m := c.order, c.on
	end := c.Worked.Add(min(o.soak, simtest.BreaksAfter))
	if o.soak == 0 || c.Rollback || !c.Succeeded() || !j.late(c) || end.After(time.Now()) || o.abortedBy(end) || o.expires > 0 {
		return
	}
	undisturbed := j.online(m, c.Began.Add(-j.pollGap(m, c.Began)), end) && m.latest(c.Release.Artifact, end) == c
	if undisturbed && c.Checked.Before(end.Add(-2*noticing)) {
		j.breach(ruleFollowUps, "%s had no soak after %s", m.Name, c.Release)
	}
}
