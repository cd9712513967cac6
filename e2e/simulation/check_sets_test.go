package simulation

import (
	"cmp"
	"slices"
	"time"

	"redflag/api"
	"redflag/e2e/simtest"
)

// This file has the checks of the versions of packages, whichever patch set brings them.

// installs returns the changes of all machines that have installed a version, and have begun by a time.
func (j *judge) installs(p simtest.Package, by time.Time) (all []*change) {
	for _, m := range j.machines {
		for _, c := range m.changes {
			if slices.Contains(c.Packages, p) && !c.Began.After(by) {
				all = append(all, c)
			}
		}
	}
	return all
}

// checkBlocks requires that no machine gets a suspect version of a stopped set from another set.
func (j *judge) checkBlocks(c *change) {
	for _, o := range j.orders {
		if o.undoes != nil || o.release == c.Release {
			continue
		}
		for _, s := range o.stops {
			if between(o.resumes, s.From, c.Began) || !j.heardOfStop(c.on, s.From, c.Began) {
				continue
			}
			for _, p := range c.Packages {
				if j.suspects(o, s, p) && !j.released(o, s, p, c) {
					j.began(ruleBlocked, c, "with %s, although %s was %s", p, o.id, s.kind)
					return
				}
			}
		}
	}
}

// suspects reports whether a stop must block a version.
func (j *judge) suspects(o *order, s stop, p simtest.Package) bool {
	if s.kind != halted {
		return slices.Contains(o.release.Packages, p)
	}
	return slices.ContainsFunc(j.installs(p, s.From), func(c *change) bool {
		broke := j.brokeAt(c, true)
		failed := c.Fault != "" && !broke.IsZero() && broke.Before(s.From)
		return c.order == o && failed && !between(o.resumes, c.Began, s.From)
	})
}

// released reports whether a signature lets a change have a blocked version: its own set passes the stop, or another
// one that does has proved the version.
func (j *judge) released(o *order, s stop, p simtest.Package, c *change) bool {
	return slices.ContainsFunc(j.installs(p, c.Began), func(other *change) bool {
		return (other == c || other.Succeeded()) && other.order != nil && j.passes(other.order, o, s, p)
	})
}

// passes reports whether a person has decided after a stop that an order may install a version of the stopped one.
func (j *judge) passes(later, stopped *order, s stop, p simtest.Package) bool {
	since := cmp.Or(stopped.stoppedAt(s.From), &s).earliest // an abort after a halt is the same stop
	switch {
	case j.sentSinceHalt(later, stopped, s, p):
		return true
	case later.release == stopped.release:
		return !later.at.Before(since)
	case later.policy == "":
		return !j.approved[later.release.Version].Before(since)
	case stopped.policy == "":
		return false
	}
	return slices.ContainsFunc(stopped.release.Packages, func(culprit simtest.Package) bool {
		at, named := j.policies[stopped.policy].excepted[culprit.Name]
		excepted := named && !at.After(later.at)
		return (excepted || j.excludedForAll(culprit, later.at)) && culprit.Name != p.Name
	})
}

// sentSinceHalt reports whether an order has brought a version that was not suspect between a halt and its abort. To tidy
// up does not stop the remainder of a set.
func (j *judge) sentSinceHalt(later, stopped *order, abort stop, p simtest.Package) bool {
	halt := stopped.stoppedAt(abort.From)
	if halt == nil || halt.kind != halted || abort.kind != aborted {
		return false
	}
	return between([]time.Time{later.at}, halt.earliest, abort.From) && !j.suspects(stopped, *halt, p)
}

// checkStandIn requires that a version of a package is on one machine at a time until a healthy one has proved it.
func (j *judge) checkStandIn(c *change) {
	o := c.order
	if c.Rollback || j.firstWave(o) != 1 || between(o.resumes, o.at, c.Began) {
		return
	}
	if len(o.waves[0].Labels) > 0 && j.canary(o, c.on) {
		return
	}
	if j.repairs(c) {
		return
	}
	for _, p := range c.Packages {
		all := j.installs(p, c.Began)
		if slices.ContainsFunc(all, func(other *change) bool { return other.proves(o, c.Began) }) {
			continue
		}
		for _, other := range all {
			tries := !other.Unhealthy && !other.on.setUpBetween(other.Began, c.Began)
			if other.order == o && other.on != c.on && tries {
				j.began(ruleProof, c, "with %s, which %s had begun and not proved", p, other.on.Name)
				return
			}
		}
	}
}

// checkRestarts requires a change of packages before each restart.
func (j *judge) checkRestarts(m *machine) {
	var last time.Time
	for _, at := range m.Reboots {
		changed := slices.ContainsFunc(m.changes, func(c *change) bool {
			return c.Release.Artifact == api.PatchesArtifact && between([]time.Time{c.Ended, c.Undone}, last.Add(time.Second), at)
		})
		if !changed {
			j.breach(ruleNothing, "%s restarted at %s with nothing to install", m.Name, at.UTC().Format(time.DateTime))
		}
		last = at
	}
}

// checkRepeats requires that a policy signs no set that an earlier one brings as soon.
func (j *judge) checkRepeats(o *order) {
	if o.policy == "" || len(o.to.Agents) > 0 {
		return
	}
	for _, earlier := range j.orders {
		running := earlier.at.Before(o.at) && (earlier.ended.IsZero() || earlier.ended.After(o.at.Add(time.Hour)))
		asFast := earlier.policy != "" && earlier.to.String() == o.to.String() && len(earlier.windows) == 0
		adds := slices.ContainsFunc(o.release.Packages, func(p simtest.Package) bool { return !slices.Contains(earlier.release.Packages, p) })
		if running && asFast && !adds && j.smooth(o.at) {
			j.breach(ruleNothing, "%s repeats %s, which was running", o.id, earlier.id)
		}
	}
}

// smooth reports whether no patch set has been stopped, has failed or was kept back by a time.
func (j *judge) smooth(by time.Time) bool {
	stopped := slices.ContainsFunc(j.orders, func(o *order) bool {
		return o.release.Artifact == api.PatchesArtifact && len(o.stops) > 0 && o.stops[0].earliest.Before(by)
	})
	return !stopped && len(j.exclusions) == 0 && !slices.ContainsFunc(j.machines, func(m *machine) bool {
		return len(m.Pinned) > 0 || slices.ContainsFunc(m.before(api.PatchesArtifact, by), func(c *change) bool { return c.Fault != "" || !c.Succeeded() })
	})
}

// catchUpTime is how long a late machine waits for a run of its policy.
const catchUpTime = 3 * time.Hour

// checkCatchUp requires that a new machine gets the finished sets of a policy with one restart.
func (j *judge) checkCatchUp(c *change) {
	m := c.on
	arrived := m.Set[len(m.Set)-1]
	catchesUp := func(x *change) bool {
		if x.order == nil || x.order.policy != c.order.policy || !x.Reboots {
			return false
		}
		return len(x.order.to.Agents) > 0 || (!x.order.ended.IsZero() && x.order.ended.Before(arrived))
	}
	if c.order.policy == "" || c.Began.Before(arrived) || !catchesUp(c) {
		return
	}
	earlier := m.before(api.PatchesArtifact, c.Began)
	i := slices.IndexFunc(earlier, catchesUp)
	paused := j.policies[c.order.policy].paused.Touch(arrived, arrived.Add(catchUpTime))
	if i < 0 || paused || j.timerOff.Touch(arrived, arrived.Add(catchUpTime)) {
		return
	}
	undisturbed := j.online(m, arrived.Add(time.Minute), earlier[i].Began) && j.linked(m, arrived, c.Began) && m.Edited.IsZero()
	if undisturbed && j.smooth(c.Began) {
		j.began(ruleCatchUp, c, "although it had restarted for %s", earlier[i].Release)
	}
}

func (j *judge) checkRelease(c *change) {
	for _, p := range c.Packages {
		if p.OS() != c.OS {
			j.began(ruleRelease, c, "with %s of %s, although it runs %s", p, p.OS(), c.OS)
			return
		}
	}
}
