package simulation

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"redflag/e2e/simtest"
)

// look lists what the machines run, and the packages that are no longer at version 1. With "count" it does not
// name the machines, for scenarios in which it is chance which of them come first.
func (s *story) look(args []string) (string, error) {
	return s.grouped(args, func(r *simtest.Record) string {
		var has []string
		for _, all := range []map[string]string{r.Running, r.Packages} {
			for _, name := range slices.Sorted(maps.Keys(all)) {
				if all[name] != "" && (r.Packages[name] != "1") {
					has = append(has, name+" "+all[name])
				}
			}
		}
		if len(has) == 0 {
			return "nothing"
		}
		return strings.Join(has, ", ")
	}), nil
}

// changes lists the changes that have begun since the step was last played. With "days" it gives their days,
// and with "hours" their hours too.
func (s *story) changes(args []string) (string, error) {
	out := s.grouped(args, func(r *simtest.Record) string {
		var all []string
		for _, c := range r.Changes[s.listed[r.Name]:] {
			text := describe(&c)
			switch {
			case slices.Contains(args, "days"):
				text += c.Began.UTC().Format(" on Mon 2 Jan")
			case slices.Contains(args, "hours"):
				text += c.Began.UTC().Format(" on Mon 2 Jan at 15h")
			}
			if !c.Succeeded() {
				text += " (without success)"
			}
			all = append(all, text)
		}
		s.listed[r.Name] = len(r.Changes)
		return strings.Join(all, ", then ")
	})
	if out == "" {
		out = "no machine has changed\n"
	}
	return out, nil
}

func describe(c *simtest.Change) string {
	if c.Rollback {
		return "the rollback of " + c.Release.String()
	}
	return c.Release.String()
}

// grouped returns a line for each text that is not empty, with the machines that have it.
func (s *story) grouped(args []string, text func(*simtest.Record) string) string {
	groups := map[string][]string{}
	for _, m := range s.Machines {
		if t := text(m.Record()); t != "" {
			groups[t] = append(groups[t], m.Name)
		}
	}
	var out strings.Builder
	for _, t := range slices.Sorted(maps.Keys(groups)) {
		who := strings.Join(groups[t], " ")
		if slices.Contains(args, "count") {
			who = fmt.Sprintf("%d of %d", len(groups[t]), len(s.Machines))
		}
		fmt.Fprintf(&out, "%s: %s\n", who, t)
	}
	return out.String()
}

// chance has what differs between two runs in the output of commands, and what replaces it.
var chance = []struct {
	*regexp.Regexp
	by string
}{
	{regexp.MustCompile(`(?m)^(correlation|from peers|these bytes|deltas and compression|files fetched) .*\n`), ""},
	{regexp.MustCompile(`(\d{4}-\d\d-\d\d)(T[\d:.]+Z| \d\d:\d\d UTC)`), "$1"},
	{regexp.MustCompile(`\d+ B +[\d.]+ KiB`), "…  …"},
	{regexp.MustCompile(`\d+[smhd] ago`), "earlier"},
	{regexp.MustCompile(`(?:[\d.]+ ?(?:ms|min|[smh]) ?)+left`), "some time left"},
	{regexp.MustCompile(`(\S)  +`), "$1  "},
	{regexp.MustCompile(`(?m) +$|^\n`), ""},
}

// steady returns the output of a command without what differs between two runs.
func steady(output string) string {
	for _, c := range chance {
		output = c.ReplaceAllString(output, c.by)
	}
	return output
}
