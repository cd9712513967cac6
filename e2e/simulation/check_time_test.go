package simulation

import (
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/e2e/simtest"
)

// This file has the checks of when a machine may change. They have a calendar of their own, in UTC, so that a
// fault in RedFlag's does not hide itself.

// open reports whether there are no windows, or one of them is open.
func open(windows []api.Window, at time.Time) bool {
	at = at.UTC()
	return len(windows) == 0 || slices.ContainsFunc(windows, func(w api.Window) bool {
		start := at.Truncate(simtest.Day).Add(time.Duration(w.From) * time.Minute)
		if start.After(at) {
			start = start.Add(-simtest.Day)
		}
		length := time.Duration((w.To-w.From+24*60-1)%(24*60)+1) * time.Minute
		day := start.AddDate(0, 0, -w.After)
		week := w.Week == 0 || w.Week == (day.Day()+6)/7 || (w.Week < 0 && day.AddDate(0, 0, 7).Month() != day.Month())
		return week && slices.Contains(w.Days, int(day.Weekday())) && (w.Date == "" || w.Date == day.Format(time.DateOnly)) && at.Sub(start) <= length
	})
}

// windowsOf returns the windows that the settings give a machine, and since when.
func (j *judge) windowsOf(m *machine, at time.Time) ([]api.Window, time.Time) {
	values, since := j.valuesOf(api.SettingWindows, m.Name, at)
	if len(values) == 0 {
		return nil, since
	}
	return must(api.ParseWindows(values[len(values)-1])), since
}

func (j *judge) checkWindows(c *change) {
	if !open(c.order.windows, c.Began) {
		j.began(j.blame(c, ruleWindow), c, "outside the window of %s", c.order.id)
	}
	if own, since := j.windowsOf(c.on, c.Began); !open(own, c.Began) && j.heard(c.on, since, c.Began) && !j.mayGoBackAtOnce(c) {
		j.began(ruleWindow, c, "outside the window of its settings")
	}
}

// mayGoBackAtOnce reports whether a change is a rollback with --now, or on a machine that RedFlag may know to be broken.
func (j *judge) mayGoBackAtOnce(c *change) bool {
	return c.Rollback && len(c.order.windows) == 0 && (c.order.now || j.mayBeBroken(c.on, c.Release.Artifact, c.Began))
}

// freezes returns the periods in a value of the setting.
func freezes(value string) (all simtest.Spans) {
	for days := range strings.SplitSeq(value, ";") {
		first, last, found := strings.Cut(strings.TrimSpace(days), "..")
		if !found {
			last = first
		}
		all = append(all, simtest.Span{From: must(time.Parse(time.DateOnly, first)), To: must(time.Parse(time.DateOnly, last)).Add(simtest.Day)})
	}
	return all
}

func (j *judge) checkFreezes(c *change) {
	values, since := j.valuesOf(api.SettingFreeze, c.on.Name, c.Began)
	if c.Rollback || (c.order.urgent && !j.followsUp(c)) || !j.heard(c.on, since, c.Began) {
		return
	}
	for i, value := range slices.Backward(values) {
		switch {
		case !freezes(value).Has(c.Began):
			continue
		case i == len(values)-1:
			j.began(ruleFreeze, c, "during the freeze %s", value)
		default:
			j.began(ruleAddUp, c, "during the freeze %s of a wider layer", value)
		}
		return
	}
}

// followsUp reports whether a change can only have come from a follow-up.
func (j *judge) followsUp(c *change) bool {
	return j.late(c) && !j.retried(c.order, c.on, c.order.at, c.Began)
}

// during reports whether a change began within a span that had begun before.
func (c *change) during(spans simtest.Spans) bool {
	return spans.Has(c.Began) && spans.Has(c.Began.Add(-time.Nanosecond))
}

func (j *judge) checkHolds(c *change) {
	if o := c.order; c.during(c.on.Held) && (o.pushes == 0 || c.Began.Sub(o.at) < o.pushes-grace) {
		j.began(ruleHold, c, "while it was held")
	}
}

func (j *judge) checkGates(c *change) {
	if c.during(c.on.Locked) && (c.order.lock || c.Release.Artifact == api.PatchesArtifact) {
		j.began(j.blame(c, ruleGate), c, "while its package manager was locked")
	}
}

func (j *judge) checkStart(c *change) {
	for _, start := range c.on.Starts {
		after := c.Began.Sub(start)
		cut := c.on.Cut.Has(start) && c.on.Cut.Has(c.Began)
		outage := j.outages.Has(start) && j.outages.Has(c.Began.Add(election)) // a node can answer before its outage counts as over
		if after >= 0 && after < 2*time.Minute && (cut || outage) {
			j.began(ruleStart, c, "without a link, right after its start")
		}
	}
}

// hasRetryLeft reports whether the operator has typed more retries for a machine than it has used before a change.
func (j *judge) hasRetryLeft(c *change) bool {
	typed := map[string]bool{}
	for _, command := range j.commandsOf(c.order, c.on) {
		if at, retry := c.order.retries[command.RolloutID]; retry && !at.After(c.Began) {
			typed[command.RolloutID] = true
		}
	}
	installs := 0
	for _, earlier := range c.on.before(c.Release.Artifact, c.Began) {
		if earlier.order == c.order {
			installs++
		}
	}
	return installs <= len(typed) // the first install is no retry
}

// checkOnce allows a second install only after an interrupted one, after a rollback, after one that an outage has undone, or
// if the operator has asked for it.
func (j *judge) checkOnce(c *change) {
	for _, earlier := range slices.Backward(c.on.before(c.Release.Artifact, c.Began)) {
		if earlier.Release != c.Release {
			continue
		}
		if earlier.Fault == "" && c.on.Cut.Has(earlier.Undone) {
			return
		}
		whole := earlier.Ended.Sub(earlier.Began) >= simtest.InstallTime
		asked := j.retried(c.order, c.on, earlier.Began, c.Began) || (!earlier.Succeeded() && j.hasRetryLeft(c))
		if whole && earlier.order == c.order && earlier.Rollback == c.Rollback && !asked &&
			(!earlier.Succeeded() || earlier == c.on.latest(c.Release.Artifact, c.Began)) {
			j.began(ruleOnce, c, "a second time")
		}
		return
	}
}
