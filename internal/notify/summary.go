package notify

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/text"
)

// summarize sends KindSummary with the first good poll of each month, except in the month of the first poll.
func (r *relay) summarize(ctx context.Context, c *api.Client) error {
	if r.read == nil || r.down || !r.wantsSummary() {
		return nil
	}
	rec := r.record
	month := time.Now().UTC().Format("2006-01")
	if rec.Month != "" && rec.Month != month {
		if err := rec.save(); err != nil { // a record that cannot be written would repeat each delivery
			return err
		}
		if r.summary == nil || time.Since(r.summary.OpenedAt) > summaryLife {
			r.summary = summaryOf(ctx, c, r.read)
		}
		if err := send(ctx, r.to, []Notice{*r.summary}); err != nil {
			return err
		}
		r.told(&r.summary.FleetEvent)
	}
	rec.Month = month
	r.summary = nil
	return nil
}

// summaryLife is how long a summary is offered before it is made again, which costs the node a pass over its history.
const summaryLife = time.Hour

// wantsSummary reports whether the destination gets summaries. A command may page somebody, so Config.Severity decides.
func (r *relay) wantsSummary() bool {
	switch r.to.(type) {
	case *Mail:
		return !r.cfg.Standby
	case forgetful:
		return false
	}
	return r.cfg.Severity == api.SeverityInfo
}

// summaryOf describes the fleet. It says so if it cannot read a part.
func summaryOf(ctx context.Context, c *api.Client, unresolved *api.EventList) *Notice {
	headline, details := complianceLines(ctx, c)
	summary := fmt.Sprintf("monthly summary: %s; unresolved events: %d", headline, len(unresolved.Items))
	return &Notice{
		FleetEvent: resolved(ownEvent(KindSummary, api.SeverityInfo, time.Now(), summary)),
		Cluster:    unresolved.Cluster,
		Details: slices.Concat(details, policyLines(ctx, c), eventLines(unresolved.Items),
			[]string{"A summary comes at the start of each month. If one is missing, run: redflag health"}),
	}
}

func complianceLines(ctx context.Context, c *api.Client) (headline string, details []string) {
	var figures api.Compliance
	if err := c.Do(ctx, http.MethodGet, "/v1/compliance?days=31", nil, &figures); err != nil {
		return "compliance is not known", []string{"compliance cannot be read: " + quote(err)}
	}
	all := figures.Total
	fixed := fmt.Sprintf("security updates installed in the last 31 days: %d", all.Fixed.Count)
	return fmt.Sprintf("%d of %d machines are up to date", upToDate(figures.Conditions), all.Agents), append(conditionLines(figures.Conditions), fixed)
}

func upToDate(groups []api.ConditionGroup) int {
	for _, g := range groups {
		if g.Code == api.ConditionUpToDate {
			return g.Agents
		}
	}
	return 0
}

// conditionLines names the first machines of each condition.
func conditionLines(groups []api.ConditionGroup) (lines []string) {
	for _, g := range groups {
		var names []string
		for _, m := range g.Examples {
			names = append(names, m.Agent)
		}
		lines = append(lines, text.OneLine(fmt.Sprintf("%s: %d (%.300s)", g.Code.Words(), g.Agents, text.Some(names, g.Agents, maxNamed))))
	}
	return lines
}

// policyLines says when the standing policies have run, and will run.
func policyLines(ctx context.Context, c *api.Client) (lines []string) {
	var policies []api.PolicyStatus
	if err := c.Do(ctx, http.MethodGet, "/v1/policies", nil, &policies); err != nil {
		return []string{"the policies cannot be read: " + quote(err)}
	}
	if len(policies) == 0 {
		return []string{"no standing policy has reported a run"}
	}
	for _, p := range policies[:min(len(policies), maxNamed)] {
		line := fmt.Sprintf("policy %s: last run on %s", p.Name, p.LastRun.Format(time.DateOnly))
		switch {
		case p.Silent || !p.Missed.IsZero():
			line += ", and the next one is overdue"
		case p.Failure.Message != "":
			line += ", which failed"
		case p.Pause != nil:
			line += ", paused since " + p.Pause.Since.Format(time.DateOnly)
		case len(p.Next) > 0:
			line += ", next date " + p.Next[0].Format(time.DateOnly)
		}
		lines = append(lines, line)
	}
	if more := len(policies) - maxNamed; more > 0 {
		lines = append(lines, fmt.Sprintf("%d more policies in redflag upcoming", more))
	}
	return lines
}

// eventLines names the most urgent events.
func eventLines(events []api.FleetEvent) (lines []string) {
	events = slices.SortedStableFunc(slices.Values(events), func(a, b api.FleetEvent) int { return b.Urgency() - a.Urgency() })
	for _, e := range events[:min(len(events), maxNamed)] {
		lines = append(lines, fmt.Sprintf("event %d, since %s, %.300s", e.ID, e.OpenedAt.Format(time.DateOnly), e.Title()))
	}
	if more := len(events) - maxNamed; more > 0 {
		lines = append(lines, fmt.Sprintf("%d more in redflag events", more))
	}
	return lines
}
