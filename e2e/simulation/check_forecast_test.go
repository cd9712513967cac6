package simulation

import (
	"fmt"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// foresight is what the operator was told about the future.
type foresight struct {
	forecasts []*forecast
	acts      []time.Time // when the operator changed something
	uncoded   []breach
}

// forecast is the earliest time that redflag upcoming has shown for a machine and an order, from one look to another.
type forecast struct {
	api.UpcomingChange
	machine     string
	order       *order
	first, last time.Time
	alone       bool // the machine had nothing else ahead of it
}

func (f *foresight) noteAct(command string) {
	if !slices.Contains([]string{"upcoming", "show", "commands", "desired", "events", "agents", "sites", "health"}, command) {
		f.acts = append(f.acts, time.Now())
	}
}

// lookAhead notes the waits of all commands, and what is upcoming.
func (op *operator) lookAhead() {
	for _, c := range must(api.List[api.Command](op.fleet.T.Context(), op.fleet.Node.Operator, "/v1/commands", nil, 0)) {
		waiting := c.State == api.StatePending || slices.Contains([]api.Phase{api.PhaseQueued, api.PhaseWaiting, api.PhaseHeld}, c.Phase)
		if (waiting && c.Wait == nil) || (c.Wait != nil && (c.Wait.Code == waits.Other || !slices.Contains(waits.Codes(), c.Wait.Code))) {
			op.uncoded = append(op.uncoded, breach{ruleCode, fmt.Sprintf("%s is %s %s, and its wait is %v", c.ID, c.State, c.Phase, c.Wait)})
		}
	}
	upcoming := get[api.Upcoming](op, "/v1/upcoming?within=400d")
	byMachine := map[string][]api.UpcomingChange{}
	for _, c := range slices.Concat(upcoming.Changes, upcoming.Stopped) {
		for _, name := range c.Agents {
			byMachine[name] = append(byMachine[name], c)
		}
	}
	for name, all := range byMachine {
		for _, c := range all {
			earlier := func(o api.UpcomingChange) bool {
				return o.Kind == c.Kind && o.Artifact == c.Artifact && o.At.Before(c.At)
			}
			if c.At.After(upcoming.From) && !slices.ContainsFunc(all, earlier) {
				op.noteForecast(&forecast{c, name, op.orderOf(c.Rollout), upcoming.From, upcoming.From, len(all) == 1})
			}
		}
	}
}

func (op *operator) noteForecast(next *forecast) {
	for _, f := range slices.Backward(op.forecasts) {
		if f.machine == next.machine && f.Rollout == next.Rollout {
			if f.At.Equal(next.At) && f.alone == next.alone && slices.Equal(f.DependsOn, next.DependsOn) && !between(op.acts, f.last, next.first) {
				f.last = next.last
				return
			}
			break
		}
	}
	op.forecasts = append(op.forecasts, next)
}

// undisturbed reports whether the operator has done nothing since a forecast was shown, and the machine knows what
// the operator had done before.
func (j *judge) undisturbed(f *forecast, m *machine, until time.Time) bool {
	return !slices.ContainsFunc(j.acts, func(at time.Time) bool {
		return at.Before(until) && (!at.Before(f.last) || !j.heard(m, at, until))
	})
}

func (j *judge) checkForecast(c *change) {
	for _, f := range j.forecasts {
		if f.machine == c.on.Name && f.order == c.order && f.last.Before(c.Began) && c.Began.Before(f.At) && j.undisturbed(f, c.on, c.Began) {
			j.began(ruleForecast, c, "although %s was shown for %s, waiting for: %s", f.At.Format(time.DateTime), f.Rollout, f.Wait.Reason)
			return
		}
	}
}

func (j *judge) checkPromptness(m *machine) {
	for _, f := range j.forecasts {
		limit := f.At.Add(2 * j.pollIdle(m, f.At))
		onlyCalendar := f.alone && waits.IsCalendar(f.Wait.Code) && !slices.ContainsFunc(f.DependsOn, func(d string) bool { return d != "download" })
		if f.machine != m.Name || !onlyCalendar || time.Now().Before(limit) || !j.undisturbed(f, m, limit) {
			continue
		}
		if !j.online(m, f.last.Add(-j.pollGap(m, f.last)), limit) || m.Held.Touch(f.last, limit) || m.Locked.Touch(f.last, limit) || f.order.stoppedAt(limit.Add(6*time.Hour)) != nil {
			continue
		}
		began := slices.ContainsFunc(m.changes, func(c *change) bool { return between([]time.Time{c.Began}, f.At, limit) })
		if !began && !slices.ContainsFunc(j.commandsOf(f.order, m), func(c api.Command) bool { // it has had nothing to do, or has to download first
			return between([]time.Time{c.EndedAt}, f.first, limit) || (len(f.DependsOn) > 0 && between([]time.Time{c.StartedAt}, f.first.Add(-waits.Horizon), limit))
		}) {
			j.breach(rulePrompt, "%s has not begun %s within two polls of %s", m.Name, f.Rollout, f.At.Format(time.DateTime))
		}
	}
}
