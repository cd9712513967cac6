// Package incidents arranges events for readers that show one entry for each incident.
//
// It must never decide which events belong together, nor which of them stands for the others: a node does.
package incidents

import (
	"cmp"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/base/text"
)

// Incident is the events that have one cause. The first stands for the others.
type Incident []api.FleetEvent

// Group returns the incidents of events, the most urgent first. Each event is in exactly one.
func Group(events []api.FleetEvent) (all []Incident) {
	position := map[string]int{}
	for _, e := range slices.SortedStableFunc(slices.Values(events), Compare) {
		i, known := position[e.Incident]
		if !known || e.Incident == "" {
			i = len(all)
			position[e.Incident] = i
			all = append(all, nil)
		}
		all[i] = append(all[i], e)
	}
	return all
}

// Compare sorts unresolved events first, then the urgent ones, and then those that stand for their incident.
func Compare(a, b api.FleetEvent) int {
	return cmp.Or(
		falseFirst(a.State == api.EventResolved, b.State == api.EventResolved),
		b.Urgency()-a.Urgency(),
		falseFirst(a.Secondary, b.Secondary),
	)
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// Headline returns the title of the first event in at most limit bytes. It leaves out whole clauses if it can.
func (in Incident) Headline(limit int) string {
	const cut = "…"
	title := text.OneLine(in[0].Title())
	if len(title) <= limit {
		return title
	}
	head := text.Head(title, limit-len(cut))
	if end := strings.LastIndex(head, "; "); end > 0 {
		return head[:end]
	}
	return head + cut
}

// Machines returns a line for each machine whose condition the events have, such as "till7  broken: its cause".
func (in Incident) Machines() (lines []string) {
	var seen []string
	for _, e := range in {
		for _, id := range e.Agents {
			condition, known := e.Conditions[id]
			if known && !slices.Contains(seen, id) {
				seen = append(seen, id)
				lines = append(lines, id+"  "+condition.String())
			}
		}
	}
	return lines
}
