package simulation

import (
	"slices"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/e2e/simtest"
)

// exclusion is one as the operator has typed it.
type exclusion struct {
	entries []string // NAME or NAME=VERSION
	to      api.Selector
	inForce simtest.Spans
}

func (e *exclusion) names(p simtest.Package) bool {
	return slices.Contains(e.entries, p.Name) || slices.Contains(e.entries, p.Name+"="+p.Version)
}

// noteExclusion notes a new exclusion, or the end of one. A scenario has no exceptions, so the IDs count the exclusions.
func (op *operator) noteExclusion(cmd *cobra.Command, entries []string) {
	flags := cmd.Flags()
	if flags.Changed("withdraw") {
		op.exclusions[must(flags.GetInt("withdraw"))-1].inForce.Set(false)
	}
	if len(entries) == 0 {
		return
	}
	span := simtest.Span{From: time.Now()}
	if lastDay := must(flags.GetString("until")); lastDay != "" {
		span.To = must(time.Parse(time.DateOnly, lastDay)).Add(simtest.Day - time.Second)
	}
	to := must(api.ParseSelector(must(flags.GetStringArray("to"))...))
	op.exclusions = append(op.exclusions, &exclusion{entries, to, simtest.Spans{span}})
}

// checkExclusions requires that no set brings an excluded version to a machine that has heard of the exclusion.
func (j *judge) checkExclusions(c *change) {
	for _, e := range j.exclusions {
		if !e.inForce.Has(c.Began) || !j.matches(e.to, c.on.Name, c.Began) {
			continue
		}
		since := e.inForce[0].From
		newMachine := c.on.Set[0].After(since)
		if !newMachine && !j.heard(c.on, since, c.Began) {
			continue
		}
		if i := slices.IndexFunc(c.Packages, e.names); i >= 0 {
			j.began(ruleExclude, c, "with %s, which was excluded", c.Packages[i])
		}
	}
}

// mayKeepBack reports whether a machine may have known a version as excluded at some time since another.
func (j *judge) mayKeepBack(m *machine, p simtest.Package, since time.Time) bool {
	now := time.Now()
	return slices.ContainsFunc(j.exclusions, func(e *exclusion) bool {
		return e.names(p) && j.matches(e.to, m.Name, now) && e.inForce.Touch(since.Add(-rejoin), now)
	})
}

// excludedForAll reports whether a version was excluded on all machines at a time.
func (j *judge) excludedForAll(p simtest.Package, at time.Time) bool {
	return slices.ContainsFunc(j.exclusions, func(e *exclusion) bool { return e.to.All && e.names(p) && e.inForce.Has(at) })
}
