package simulation

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/e2e/simtest"
)

// This file has the checks of what RedFlag says, and of where a scenario ends.

func (j *judge) checkTotals() {
	for _, r := range j.rollouts {
		counts, sum := map[api.State]int{}, 0
		for _, c := range j.commands {
			switch {
			case c.RolloutID != r.ID || c.Repeated:
			case c.Late != nil && !c.Late.State.Failed() && c.Late.State != api.StateCancelled:
				counts[c.Late.State]++
			default:
				counts[c.State]++
			}
		}
		for state, n := range r.Counts {
			sum += n
			counts[state] -= n
		}
		maps.DeleteFunc(counts, func(_ api.State, n int) bool { return n == 0 })
		w := r.OpenWave
		if sum != r.Agents || len(counts) > 0 || r.Released > r.Agents || min(w.Agents, w.Succeeded, w.Failed, w.Offline, r.Soaking, r.Lost, r.Unwell, r.Ready) < 0 {
			j.breach(ruleTotals, "%s has %d agents, %d released, the counts %v and the wave %+v; its commands differ by %v", r.ID, r.Agents, r.Released, r.Counts, w, counts)
		}
	}
	for _, c := range j.commands {
		if c.Kind != api.KindInstall || c.State != api.StateSucceeded || c.Artifact == api.PatchesArtifact {
			continue
		}
		if !slices.ContainsFunc(j.machine(c.AgentID).changes, func(x *change) bool {
			return x.Release.String() == c.Artifact+" "+c.Version && !x.Worked.IsZero() && !x.Worked.After(c.EndedAt.Add(grace))
		}) {
			j.breach(ruleTotals, "%s has succeeded, but its machine has never run the version", c.ID)
		}
	}
}

func (j *judge) machine(name string) *machine {
	return j.machines[slices.IndexFunc(j.machines, func(m *machine) bool { return m.Name == name })]
}

// settle switches everything on, restores all links, lifts the allowances, and waits until each machine has its
// version or a reason. It gives up once nothing has changed for longer than any window, freeze or soak explains.
func (s *story) settle([]string) (string, error) {
	s.switchNode(true)
	if slices.ContainsFunc(s.breaches(), breach.counts) {
		return "", nil
	}
	s.FailBack()
	s.Sail(false)
	s.timerOff.Set(false)
	for _, set := range s.settings {
		if set.key == api.SettingSiteMonthlyLimit && set.value != "" {
			_, _ = s.redflag([]string{"settings", "unset", string(set.key), "--label", strings.TrimPrefix(set.layer.String(), "label:")})
		}
	}
	period, thaw := s.rhythm()
	const step = 3 * time.Hour
	for began := time.Now(); ; {
		for _, m := range s.Machines {
			m.Cut(false)
			m.On()
		}
		s.pass(step)
		if slices.ContainsFunc(s.Machines, func(m *simtest.Machine) bool { return m.Record().Off.Has(time.Now()) }) {
			continue // an update has killed it
		}
		if time.Since(began) < min(period, simtest.Day) {
			continue // a change that should not come needs its window too
		}
		quiet := time.Since(slices.MaxFunc([]time.Time{began, thaw, s.lastChange()}, time.Time.Compare))
		s.unsettled = s.newJudge().checkEnd()
		if len(s.unsettled) == 0 || quiet > 2*period+simtest.Day+step {
			return "", nil
		}
	}
}

// rhythm returns the longest time that windows and soaks can keep a machine waiting, and the end of the last freeze.
func (op *operator) rhythm() (period time.Duration, thaw time.Time) {
	var windows []api.Window
	var soak time.Duration
	for _, o := range op.orders {
		windows, soak = append(windows, o.windows...), max(soak, o.soak)
	}
	for _, s := range op.settings {
		switch {
		case s.value == "" || s.value == exempt:
		case s.key == api.SettingWindows:
			windows = append(windows, must(api.ParseWindows(s.value))...)
		case s.key == api.SettingFreeze:
			for _, f := range freezes(s.value) {
				thaw = slices.MaxFunc([]time.Time{thaw, f.To}, time.Time.Compare)
			}
		}
	}
	for _, w := range windows {
		switch {
		case w.Week != 0:
			period = max(period, 35*simtest.Day)
		case len(w.Days) < 7:
			period = max(period, 7*simtest.Day)
		default:
			period = max(period, simtest.Day)
		}
	}
	return period + soak, thaw
}

// checkEnd returns what is still missing, or said wrongly, while all machines are online.
func (j *judge) checkEnd() []breach {
	for _, m := range j.machines {
		shown := get[[]api.Desired](j.operator, "/v1/agents/"+m.Name+"/desired")
		for _, d := range shown {
			if d.Artifact != api.PatchesArtifact && d.Installed != m.Running[d.Artifact] {
				j.breach(ruleTotals, "%s runs %s %q, and is listed with %q", m.Name, d.Artifact, m.Running[d.Artifact], d.Installed)
			}
			if reason := j.reasonOf(d); d.Differs() && !j.isTrue(m, &d, reason) {
				j.breach(ruleEnd, "%s lacks %s %s, with the reason %q", m.Name, d.Artifact, d.Version, reason)
			}
		}
		j.checkDue(m, shown)
	}
	j.checkCycles()
	j.checkEvents()
	return j.breaches
}

// reasonOf returns why RedFlag says that a machine lacks a version.
func (j *judge) reasonOf(d api.Desired) string {
	if i := slices.IndexFunc(j.commands, func(c api.Command) bool { return c.ID == d.Command && c.Waiting != "" }); i >= 0 {
		return d.Reason + ": " + j.commands[i].Waiting
	}
	return d.Reason
}

var (
	namesBrokenMachine = regexp.MustCompile(`([\w-]+) of site \S+ (?:has failed|is lost|was lost)`)
	namesBlock         = regexp.MustCompile(`(\S+) (\S+) is blocked, because rollout (\S+)`)
	namesStop          = regexp.MustCompile(`rollout (?:\S+ )?(?:is|was) (?:paused|halted|aborted|cancelled)`)
)

const placeTaken = "took its place"

// isTrue reports whether the records bear out a reason that only an operator can remove.
func (j *judge) isTrue(m *machine, d *api.Desired, reason string) bool {
	now := time.Now()
	broke := func(m *machine) bool {
		return slices.ContainsFunc(m.before(d.Artifact, now), func(c *change) bool { return !j.brokeAt(c, false).IsZero() || j.wasSilent(c) })
	}
	switch named := namesBrokenMachine.FindStringSubmatch(reason); {
	case named != nil:
		return broke(j.machine(named[1]))
	case namesBlock.MatchString(reason):
		block := namesBlock.FindStringSubmatch(reason)
		o := j.orderOf(block[3])
		return o.stoppedAt(now) != nil && slices.Contains(o.release.Packages, simtest.Package{Name: block[1], Version: block[2]})
	case strings.Contains(reason, "rolled") && j.tookBack(j.orderOf(d.Rollout), m):
		return true
	case strings.Contains(reason, placeTaken):
		return slices.ContainsFunc(j.commands, func(c api.Command) bool {
			other := c.Artifact == d.Artifact && c.Version == d.Version && c.Waiting != "" && !strings.Contains(c.Waiting, placeTaken)
			return other && j.isTrue(j.machine(c.AgentID), &api.Desired{Assignment: d.Assignment}, c.Waiting)
		})
	case strings.Contains(reason, "behind "): // with --keep-earlier
		return slices.ContainsFunc(j.commands, func(c api.Command) bool {
			ahead := c.AgentID == m.Name && c.Waiting != "" && !strings.Contains(c.Waiting, "behind ") && strings.HasSuffix(reason, "behind "+c.What())
			return ahead && j.isTrue(m, &api.Desired{Assignment: api.Assignment{Artifact: c.Artifact, Version: c.Version, Rollout: c.RolloutID}}, c.Waiting)
		})
	case namesStop.MatchString(reason):
		return slices.ContainsFunc(j.orders, func(o *order) bool { return o.release.Artifact == d.Artifact && o.stoppedAt(now) != nil })
	case d.Artifact != api.PatchesArtifact && simtest.Older(d.Version, m.Running[d.Artifact]) && !d.Undo:
		return true
	}
	return d.Failed && slices.ContainsFunc(m.before(d.Artifact, now), func(c *change) bool {
		blamed := c.Release.Version == d.Version || strings.Contains(reason, c.Release.String()+" does not work")
		return blamed && !j.brokeAt(c, false).IsZero()
	})
}

// wasSilent reports whether a machine was offline during a change or its soak, so that it may count as lost.
func (j *judge) wasSilent(c *change) bool {
	return c.order != nil && !j.online(c.on, c.Began, c.Ended.Add(c.order.soak+j.pollGap(c.on, c.Began)))
}

// checkDue requires that a machine has the newest version of each bundle that the operator has ordered for it, and
// all patch sets, unless RedFlag shows that it lacks them.
func (j *judge) checkDue(m *machine, shown []api.Desired) {
	now, decided, later := time.Now(), map[string]bool{}, map[string]rule{}
	for _, o := range slices.Backward(j.orders) {
		artifact := o.release.Artifact
		if o.undoes != nil || decided[artifact] || !j.matches(o.to, m.Name, now) || now.Sub(o.at) > 90*simtest.Day {
			continue
		}
		s, sets := o.stoppedAt(now), artifact == api.PatchesArtifact
		decided[artifact] = !sets && (s == nil || !m.setUpBetween(s.From, now))
		if j.tookBack(o, m) || m.Edited.After(o.at) {
			continue
		}
		by, _ := j.replaced(o, m, now)
		explained := slices.ContainsFunc(shown, func(d api.Desired) bool {
			return d.Artifact == artifact && d.Differs() && (d.Version == o.release.Version || (sets && !d.Failed))
		})
		if s == nil && !j.has(m, o) && by == "" && !explained && !j.awaitsWave(o) {
			j.breach(j.blameLack(o, later[artifact]), "%s never got %s, and nothing says so; %s is %s %s", m.Name, o.release, o.id, j.rollout(o).State, j.rollout(o).Waiting)
		}
		if later[artifact] = ruleStop; sets {
			later[artifact] = ruleAddUp
		}
	}
}

// tookBack reports whether the operator has rolled back the version of an order on a machine, and not resumed the order
// since; or another set that had brought one of its packages. A rollback is also for machines that match it later.
func (j *judge) tookBack(o *order, m *machine) bool {
	return slices.ContainsFunc(j.orders, func(back *order) bool {
		selected := j.matches(back.to, m.Name, back.at) || j.matches(back.to, m.Name, time.Now()) ||
			slices.ContainsFunc(m.changes, func(c *change) bool { return c.order == back })
		if back.undoes == nil || !selected {
			return false
		}
		if back.release == o.release {
			return !back.at.Before(o.at) && !j.redone(o, back)
		}
		shares := slices.ContainsFunc(back.release.Packages, func(p simtest.Package) bool { return slices.Contains(o.release.Packages, p) })
		return shares && slices.ContainsFunc(m.changes, func(c *change) bool { return c.order == back && c.Began.After(o.at) })
	})
}

// redone reports whether the operator has resumed an order while a rollback held back one of its commands.
func (j *judge) redone(o, back *order) bool {
	now := time.Now()
	return slices.ContainsFunc(j.commands, func(c api.Command) bool {
		held := j.orderOf(c.RolloutID) == o && c.Kind == api.KindInstall && j.matches(back.to, c.AgentID, now)
		return held && between(o.resumes, back.at, cmp.Or(c.EndedAt, now))
	})
}

// blameLack returns the rule by which a machine should have the version of an order. later is the rule that applies
// because of a later order, if there is one.
func (j *judge) blameLack(o *order, later rule) rule {
	switch r := j.rollout(o); {
	case r.State.Ended() && r.Wave < r.Waves:
		return rulePatience
	case later != "":
		return later
	}
	return ruleEnd
}

// awaitsWave reports whether the last wave of an order is closed for a true reason.
func (j *judge) awaitsWave(o *order) bool {
	r := j.rollout(o)
	if r.Wave == r.Waves || r.State.Ended() {
		return r.Wave < r.Waves && o.expires > 0
	}
	return slices.ContainsFunc(j.machines, func(m *machine) bool {
		return slices.ContainsFunc(j.commandsOf(o, m), func(c api.Command) bool {
			return c.Waiting != "" && j.isTrue(m, &api.Desired{Assignment: api.Assignment{Artifact: c.Artifact, Version: c.Version, Rollout: c.RolloutID}}, c.Waiting)
		})
	})
}

// has reports whether a machine has the release of an order or something newer, as far as its packages, pins, exclusions
// and source allow.
func (j *judge) has(m *machine, o *order) bool {
	r := o.release
	for _, p := range r.Packages {
		applies := m.Packages[p.Name] != "" && p.OS() == m.OS && p.OS() == m.Source
		keeps := slices.Contains(m.Pinned, p.Name) || j.mayKeepBack(m, p, o.at)
		if applies && simtest.Older(m.Packages[p.Name], p.Version) && !keeps {
			return false
		}
	}
	return r.Artifact == api.PatchesArtifact || !simtest.Older(m.Running[r.Artifact], r.Version)
}
