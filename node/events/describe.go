package events

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/text"
	"redflag/internal/wire/copies"
)

// describe returns an event with readable text and up to limit of its agents.
func describe(st *state.Machine, e *state.Event, limit int) api.FleetEvent {
	return describeWith(st, e, limit, nil, seesAll)
}

// describeWith is describe with other words for some kinds, and for a reader who may not see all rollouts.
func describeWith(st *state.Machine, e *state.Event, limit int, other map[api.EventKind]wording, sees sight) api.FleetEvent {
	agents := decode(e.Agents)
	out := api.FleetEvent{
		ID: e.ID, Seq: e.Seq, Kind: e.Kind, Subject: e.Subject, Severity: e.Severity, State: e.State(),
		Count: cmp.Or(e.Count, int(agents.GetCardinality())), Agents: agentIDs(st, agents, limit),
		OpenedAt: e.OpenedAt, ChangedAt: e.ChangedAt, AcknowledgedAt: e.AcknowledgedAt, AcknowledgedBy: e.AcknowledgedBy,
		ResolvedAt: e.ResolvedAt, ResolvedBy: e.ResolvedBy,
	}
	setSubject(&out, headOf(e))
	words := cmp.Or(other[e.Kind], wordsFor(st, e, &out, sees))
	fill := placeholders(st, e, agents, sees)
	out.Summary = text.OneLine(fill.Replace(words.summary)) // the values of an event are only the leader's claims
	if out.State != api.EventResolved {
		out.Advice = text.OneLine(fill.Replace(words.advice))
	}
	slices.Sort(out.Agents)
	return out
}

// headOf returns the first part of an event's subject, such as its rollout or its region.
func headOf(e *state.Event) string {
	head, _, _ := strings.Cut(e.Subject, "/")
	return head
}

// setSubject sets the rollout, region, site or node that an event is about.
func setSubject(e *api.FleetEvent, head string) {
	switch {
	case rolloutWords[e.Kind] != wording{}, e.Kind == api.EventUpdatesBlocked:
		e.Rollout = head
	case regionWords[e.Kind] != wording{}:
		e.Region = head
	case siteWords[e.Kind] != wording{}:
		e.Site = e.Subject
	case nodeWords[e.Kind] != wording{}:
		e.Node = head
	}
}

// idOf returns the ID of an event for a command, or a placeholder if the event is not recorded yet.
func idOf(e *state.Event) string {
	if e.ID == 0 {
		return "ID"
	}
	return strconv.FormatUint(e.ID, 10)
}

// placeholders fills in a wording. {machines} is the subject of a sentence. {who} and {fault} come before a whole
// sentence, and are empty if the event names no machine.
func placeholders(st *state.Machine, e *state.Event, agents *roaring.Bitmap, sees sight) *strings.Replacer {
	subject, name, _ := strings.Cut(e.Subject, "/")
	named := firstMachines(st, agents)
	total := int(agents.GetCardinality())
	if e.Kind != api.EventRolloutWaiting { // that of a pause counts all machines of its rollout
		total = max(total, e.Count)
	}
	machines := nameMachines(named, total)
	is, has := "are", "have"
	if total == 1 {
		is, has = "is", "has"
	}
	first := "MACHINE"
	var who, fault string
	if len(named) > 0 {
		first = named[0]
		who = machines + ": "
	}
	if len(named) > 0 && slices.Contains(FailureKinds, e.Kind) {
		fault = who + faultText(st, e, named, total, sees) + "; "
	}
	what := strings.TrimSpace(string(e.Action) + " " + e.Artifact + " " + e.Version)
	return strings.NewReplacer(
		"{machines}", machines, "{who}", who, "{fault}", fault, "{first}", first, "{is}", is, "{has}", has,
		"{id}", idOf(e), "{kind}", string(e.Kind), "{cause}", api.CaveatCause(name).Words(), "{subject}", subject, "{name}", name,
		"{site}", e.Subject, "{share}", fmt.Sprintf("%d of %s", e.Count, countMachines(e.Of)),
		"{share of agents}", fmt.Sprintf("%d of %s", e.Count, countAgents(e.Of)),
		"{rollout}", fmt.Sprintf("rollout %s (%s)", subject, what), "{part}", cmp.Or(e.Part, subject), "{wave}", strconv.Itoa(e.Wave),
		"{problem}", copies.Cause(e.Part).Problem(), "{remedy}", copies.Cause(e.Part).Remedy(),
		"{day}", e.Time.UTC().Format(time.DateOnly), "{time}", e.Time.UTC().Format("2006-01-02 15:04 MST"),
	)
}

// countAgents is countMachines in the words that programs have read in finished rollouts.
func countAgents(n int) string { return strings.Replace(countMachines(n), "machine", "agent", 1) }

// firstMachines returns the machines of a set that a summary names, sorted.
func firstMachines(st *state.Machine, set *roaring.Bitmap) []string {
	return slices.Sorted(slices.Values(agentIDs(st, set, listedAgents)))
}

// nameMachines names the first of some machines, or counts them if their names are not known.
func nameMachines(first []string, total int) string {
	if len(first) == 0 {
		return countMachines(total)
	}
	return text.Some(first, total, len(first))
}

func countMachines(n int) string {
	if n == 1 {
		return "1 machine"
	}
	return strconv.Itoa(n) + " machines"
}
