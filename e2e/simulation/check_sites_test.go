package simulation

import (
	"slices"
	"time"

	"redflag/api"
	"redflag/e2e/simtest"
)

// This file has the checks of what the machines of a site do together.

// resumed reports whether the operator has resumed a rollout of an artifact in a period.
func (j *judge) resumed(artifact string, from, to time.Time) bool {
	return slices.ContainsFunc(j.orders, func(o *order) bool { return o.release.Artifact == artifact && between(o.resumes, from, to) })
}

func (c *change) takesTurns() bool { return c.order != nil && c.order.perSite > 0 }

func (j *judge) checkTurn(c *change) {
	o := c.order
	if !c.takesTurns() {
		return
	}
	changing, soaking := 0, 0
	for _, m := range j.neighbours(c.on) {
		last := m.latest(c.Release.Artifact, c.Began)
		switch {
		case slices.ContainsFunc(m.changes, func(other *change) bool {
			if !other.takesTurns() || other.Resumed {
				return false
			}
			followed := other.Began.Equal(c.Began) && other.order.perSite > o.perSite // its own limit had room for both
			return !followed && simtest.Spans{{From: other.Began, To: other.Ended}}.Has(c.Began)
		}):
			changing++
		case last != nil && last.order == o && last.Succeeded() && c.Began.Before(last.Worked.Add(o.soak-grace)) &&
			!j.resumed(c.Release.Artifact, last.Began, c.Began) && !o.abortedBy(c.Began) && (o.expires == 0 || c.Began.Before(o.at.Add(o.expires))):
			soaking++
		}
	}
	switch {
	case changing >= o.perSite && o.inherits:
		j.began(ruleRollback, c, "while its site had no free turn")
	case changing >= o.perSite:
		j.began(j.blame(c, ruleTurn), c, "while its site had no free turn")
	case changing+soaking >= o.perSite:
		j.began(ruleSite, c, "during the soak of a neighbour")
	}
}

// needsShortTurn reports whether a change counts towards the half of its site.
func (j *judge) needsShortTurn(c *change) bool {
	return c.order != nil && c.order.half && !c.Resumed && (!c.Rollback || !j.mayBeBroken(c.on, c.Release.Artifact, c.Began))
}

// mayBeBroken reports whether RedFlag may know at a time that a change of an artifact has broken a machine.
func (j *judge) mayBeBroken(m *machine, artifact string, at time.Time) bool {
	return slices.ContainsFunc(m.before(artifact, at), func(c *change) bool {
		return c.Unhealthy || !j.brokeAt(c, false).IsZero() || between(m.Crashes, c.Began, at)
	})
}

// downtime returns when a change kept its machine from working: during the install and a reboot that followed at once,
// until the first health check had passed.
func (c *change) downtime() simtest.Spans {
	end := c.Ended
	if rebooted := between(c.on.Reboots, c.Ended, c.Ended.Add(time.Minute)); rebooted && !c.Worked.IsZero() && c.Worked.Sub(c.Ended) < 2*noticing {
		end = c.Worked
	}
	return simtest.Spans{{From: c.Began, To: end}}
}

func (j *judge) checkHalf(c *change) {
	if !j.needsShortTurn(c) {
		return
	}
	size, changing := 1, 1
	for _, m := range j.neighbours(c.on) {
		if m.Set[0].Before(c.Began) {
			size++
		}
		if slices.ContainsFunc(m.changes, func(other *change) bool { return other.downtime().Has(c.Began) && j.needsShortTurn(other) }) {
			changing++
		}
	}
	if changing > max(1, size/2) {
		j.began(ruleHalf, c, "so that %d of the %d machines of its site were changing", changing, size)
	}
}

// brokeAt returns when a change broke its machine, or zero. With certain it counts only what RedFlag must have noticed.
func (j *judge) brokeAt(c *change, certain bool) time.Time {
	switch broke := c.Ended.Add(simtest.BreaksAfter); {
	case c.Ended.IsZero():
	case certain && c.Reboots && c.Checked.IsZero(): // its reboot waits
	case c.Worked.IsZero(), c.Fault == simtest.Isolates:
		return c.Ended
	case !certain && c.breaksIn(time.Hour):
		return broke
	case c.order != nil && c.breaksIn(c.order.soak) && c.Checked.After(broke.Add(3*time.Second)) && j.online(c.on, c.Began, broke.Add(noticing)) &&
		!c.order.abortedBy(broke.Add(noticing)) && c.order.expires == 0:
		return broke.Add(noticing)
	}
	return time.Time{}
}

// knownBroken reports whether RedFlag must have noticed by a time that a change has broken its machine, and nobody has
// presumed it well since.
func (j *judge) knownBroken(c *change, at time.Time) bool {
	broke := j.brokeAt(c, true)
	return !broke.IsZero() && broke.Before(at) && !j.resumed(c.Release.Artifact, c.Began, time.Now())
}

// down reports whether a machine was broken at a time by a change of an artifact for which it had a turn.
func (j *judge) down(m *machine, artifact string, at time.Time) bool {
	last := m.latest(artifact, at)
	if last == nil || !last.takesTurns() {
		return false
	}
	broke := j.brokeAt(last, true)
	return !broke.IsZero() && broke.Before(at) && !j.resumed(artifact, last.Began, at) && !slices.ContainsFunc(j.commands, func(c api.Command) bool {
		well := c.State == api.StateSucceeded || c.State == api.StateKeptBack || (c.Late != nil && !c.Late.State.Failed())
		return c.AgentID == m.Name && c.Artifact == artifact && well && c.EndedAt.After(broke) && !c.EndedAt.After(at) // it had nothing to change
	})
}

func (j *judge) checkBrokenNeighbour(c *change) {
	artifact := c.Release.Artifact
	repairs := slices.ContainsFunc(c.on.before(artifact, c.Began), func(earlier *change) bool { return !j.brokeAt(earlier, false).IsZero() })
	if c.order.perSite != 1 || repairs {
		return
	}
	for _, m := range j.neighbours(c.on) {
		if last := m.latest(artifact, c.Began); j.down(m, artifact, c.Began) && (!c.Rollback || (last.Release == c.Release && last.Succeeded())) {
			j.began(ruleSite, c, "although a neighbour was broken")
			return
		}
	}
}

// checkRollbacksCome requires that a rollback without turns comes within hours once nothing of its own plan keeps it.
func (j *judge) checkRollbacksCome(m *machine) {
	const patience, step = 3 * time.Hour, 10 * time.Minute
	for _, o := range j.orders {
		artifact := o.release.Artifact
		if o.undoes == nil || o.perSite > 0 || len(o.waves)+len(o.stops) > 0 || artifact == api.PatchesArtifact {
			continue
		}
		if o.half && slices.ContainsFunc(j.neighbours(m), j.mayKeepItsTurn) {
			continue
		}
		free := time.Duration(0)
		for at := o.at; at.Before(time.Now()); at = at.Add(step) {
			all := m.before(artifact, at)
			has := (!o.selects || j.matches(o.to, m.Name, o.at)) && len(all) > 1 && all[0].Succeeded() && all[len(all)-1].order == o.undoes && all[len(all)-1].Succeeded()
			own, _ := j.windowsOf(m, at)
			if o.now || (has && len(o.windows) == 0 && j.knownBroken(all[len(all)-1], o.at)) {
				own = nil
			}
			newer := slices.ContainsFunc(j.orders, func(n *order) bool {
				return n != o && n.release.Artifact == artifact && n.at.After(o.undoes.at) && n.at.Before(at)
			})
			if free += step; !has || newer || !j.online(m, at.Add(-step), at) || m.Held.Touch(at.Add(-step), at) || !open(o.windows, at) || !open(own, at) {
				free = 0
			}
			if free > patience+j.pollGap(m, at) {
				j.breach(ruleRollback, "%s kept %s for hours, although nothing in the plan of %s held it up", m.Name, o.release, o.id)
				break
			}
		}
	}
}

// mayKeepItsTurn reports whether any change has broken a machine, or may have left it lost.
func (j *judge) mayKeepItsTurn(m *machine) bool {
	return slices.ContainsFunc(m.changes, func(c *change) bool { return !j.brokeAt(c, false).IsZero() || j.wasSilent(c) })
}

// download is the number of bytes in a minute from which they count as a download, and not as polls.
const download = 100_000

// checkDataCaps adds up what each site has downloaded in each month while it had an allowance.
func (j *judge) checkDataCaps() {
	type usage struct {
		site  string
		month time.Month
	}
	used, reported := map[usage]int64{}, map[usage]bool{}
	passes := map[string]int64{}
	for _, m := range j.machines {
		for _, o := range j.orders {
			if o.urgent || o.undoes != nil {
				passes[m.site] += int64(len(m.Set)) * j.largest() * 11 / 10
			}
		}
	}
	for _, m := range j.machines {
		for at, n := range m.Received {
			values, _ := j.valuesOf(api.SettingSiteMonthlyLimit, m.Name, at.Add(time.Minute))
			if n < download || len(values) == 0 {
				continue
			}
			b, limit := usage{m.site, at.Month()}, values[len(values)-1]
			if used[b] += n; used[b] > int64(must(api.ParseBytes(limit)))+passes[m.site] && !reported[b] {
				reported[b] = true
				j.breach(ruleDataCap, "%s downloaded more than %s in %s", m.site, limit, b.month)
			}
		}
	}
}

// largest returns the size of the largest release that was rolled out.
func (j *judge) largest() (size int64) {
	for _, o := range j.orders {
		size = max(size, o.release.Size)
	}
	return size
}
