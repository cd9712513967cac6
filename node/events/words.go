package events

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/copies"
	"redflag/internal/text"
	"redflag/internal/waits"
)

// wording holds the summary of a kind of event, and advice on what to do next. See placeholders.
type wording struct{ summary, advice string }

const whyFailed = "see why: redflag commands --failed --rollout {part}"

// afterHalt names the resume last, because that sends the version to further machines.
const afterHalt = seeRollout + "; then: redflag rollout {undo} {subject}; or, if the change is not to blame: redflag rollout resume {subject}"

var rolloutWords = map[api.EventKind]wording{
	api.EventRolloutHalted:   {"{rollout} has halted in wave {wave}: it failed on {share}", afterHalt},
	api.EventRolloutFailing:  {"{rollout} has failed on {share} so far, and continues", whyFailed + "; to stop it: redflag rollout pause {subject}"},
	api.EventRolloutWaiting:  {"{rollout} has been waiting in wave {wave} since {time}", "see what it is waiting for: redflag rollout show {subject}"},
	api.EventRolloutFailed:   {"{rollout} failed on {share}{names}", whyFailed + "; then: redflag rollout retry {part}"},
	api.EventRolloutHarmed:   {"{rollout} has left {share} silent or unhealthy{names}", "see since when, and why: redflag rollout show {subject}"},
	api.EventRolloutFinished: {"{rollout} has finished on {share}", ""},
}

var regionWords = map[api.EventKind]wording{
	api.EventRegionSilent:     {"region {subject} has lost contact with {share}", "check the region's network and its nodes: redflag regions"},
	api.EventAgentsSilent:     {"{agents} {is} silent{names}", "redflag agents --silent --select region:{subject}"},
	api.EventAgentsDegraded:   {"{agents} {is} degraded and cannot install anything{names}", "see why: redflag agents show {first}"},
	api.EventAgentsDamaged:    {"{agents} {has} found payloads that had gone bad on disk{names}", "check the disk; see what was repaired: redflag agents show {first}"},
	api.EventAgentsRestarting: {"{agents} {is} restarting in a loop{names}", "see why: redflag logs --agent {first}"},
	api.EventAgentsCloned:     {"{agents} {has} been cloned{names}", "on the copy: stop the agent, run redflag agent reset-identity, and enrol it with another ID"},
	api.EventAgentsWithdrawn:  {"{agents} still {has} a version that was withdrawn by a rollback{names}", "see why: redflag commands --agent {first}"},
	api.EventAgentsHeld:       {"{agents} {is} held, so that a change cannot begin{names}", "see who holds it: redflag agents show {first}"},
	api.EventSecurityOverdue:  {"{agents} {has} overdue security updates, the oldest missing since {day}{names}", "redflag compliance --select region:{subject}"},
	api.EventSecurityUnknown:  {"{agents} cannot see all security updates ({cause}){names}", "see why: redflag compliance --select region:{subject}"},
}

// cutOffWords are for api.EventRegionSilent if the region's nodes are gone too.
var cutOffWords = wording{
	"region {subject} is cut off: its nodes ({part}) and {share} do not answer",
	"check the region's link and its power; if its nodes run, it goes on by itself, and reports when the link is back",
}

var siteWords = map[api.EventKind]wording{
	api.EventAllowanceLow:     {"site {site} has used 80 % of its monthly data cap; the next period begins on {day}", "see what for: redflag sites show {site}"},
	api.EventAllowanceWaiting: {"a download does not fit into the monthly data cap of site {site}, on {share}{names}", "it goes on by itself on {day} if it fits then, or when you raise the cap: redflag sites show {site}"},
	api.EventSiteCopies:       {"site {site} {problem}{names}", "{remedy}"},
}

var nodeWords = map[api.EventKind]wording{
	api.EventNodeLost:      {"node {subject} does not answer", "start it again, or remove it: redflag nodes remove {subject}"},
	api.EventNodeUnhealthy: {"the health check {name} is critical on node {subject}", "see why: redflag health"},
}

// missingWords returns the words for api.EventFileMissing, whose subject is a version. Its part is the name of the file.
func missingWords(e *state.Event) wording {
	artifact, version, _ := strings.Cut(e.Subject, "/")
	return wording{
		"machines need {part} of {subject} {name}, which no running node has and no machine can bring",
		waits.MissingAdvice(artifact, version, e.Action == api.KindPrefetchImage),
	}
}

// endedWords returns the words for api.EventServicesEnded, whose part has the names of the services and containers.
func endedWords(e *state.Event) wording {
	names := strings.Fields(e.Part)
	units := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return strings.HasPrefix(name, "container:") })
	var steps []string
	if len(units) > 0 {
		steps = append(steps, "systemctl enable --now "+strings.Join(units, " "))
	}
	if len(units) < len(names) {
		steps = append(steps, "start the containers, and enable docker.service or podman-restart.service")
	}
	return wording{
		"a reboot has ended what was running but is not enabled (" + strings.Join(names, ", ") + ") on {count}{names}",
		"where that is meant to run, also on machines that have yet to reboot: " + strings.Join(steps, "; ") + "; then: redflag events resolve {id}",
	}
}

var restoreWords = wording{
	"the cluster was restored from a backup of {time}, and knows nothing of what came later: machines, operators and tokens that were revoked since are accepted again",
	"revoke them and stolen nodes again, follow redflag health, and check redflag agents --differing; then let catch-up rollouts go on: redflag events resolve {id}",
}

var expiryWords = map[Expiring]wording{
	ExpiringCA:       {"the cluster's CA {name} is valid only until {time}", "redflag ca rotate"},
	ExpiringNode:     {"the certificate of node {name} was not renewed, and is valid only until {time}", "see why: redflag logs --node {name}"},
	ExpiringOperator: {"the key or API token of {name} is valid only until {time}", "redflag operator list"},
	ExpiringMetadata: {"the signed {name} metadata is valid only until {time}", yearlyRenewal},
}

// describe returns an event with readable text and up to limit of its agents.
func describe(st *state.Machine, e *state.Event, limit int) api.FleetEvent {
	return describeWith(st, e, limit, nil)
}

// describeWith is describe with other words for some kinds.
func describeWith(st *state.Machine, e *state.Event, limit int, other map[api.EventKind]wording) api.FleetEvent {
	out := api.FleetEvent{
		ID: e.ID, Seq: e.Seq, Kind: e.Kind, Subject: e.Subject, Severity: e.Severity, State: e.State(), Count: e.Count,
		OpenedAt: e.OpenedAt, ChangedAt: e.ChangedAt, AcknowledgedAt: e.AcknowledgedAt, AcknowledgedBy: e.AcknowledgedBy,
		ResolvedAt: e.ResolvedAt, ResolvedBy: e.ResolvedBy, Agents: agentIDs(st, decode(e.Agents), limit),
	}
	words := wordsFor(&out)
	if e.Kind == api.EventRegionSilent && e.Part != "" {
		words = cutOffWords
	}
	if e.Kind == api.EventRolloutHalted && e.Part == string(api.RolloutByFailures) {
		words = wording{"{rollout} has halted in wave {wave}: too few machines have succeeded", afterHalt}
	}
	if e.Kind == api.EventRolloutWaiting {
		words = cmp.Or(stuckWords[api.WaitCode(e.Part)], words)
	}
	if isExpiry := e.Kind == api.EventExpiryNear || e.Kind == api.EventExpiryDue; isExpiry && out.State != api.EventResolved {
		words.advice = cmp.Or(renewalAdvice(st, e.Subject), words.advice)
	}
	if slices.Contains(PolicyKinds, e.Kind) {
		words = policyWords(st, e)
	}
	if e.Kind == api.EventFileMissing {
		words = missingWords(e)
	}
	if e.Kind == api.EventServicesEnded {
		words = endedWords(e)
	}
	if e.Kind == api.EventNotifierSilent {
		words = cmp.Or(notifierWords[e.Part], words)
	}
	if out.State != api.EventResolved && outlivesRollout(st, e) {
		words.advice = outlivedAdvice
	}
	if e.Kind == api.EventSecurityUnknown {
		words = withSource(st, &out, words)
	}
	words = cmp.Or(other[e.Kind], words)
	words.advice = strings.ReplaceAll(words.advice, "{id}", idOf(e))
	fill := placeholders(st, &e.Finding, slices.Sorted(slices.Values(out.Agents[:min(len(out.Agents), listedAgents)])))
	out.Summary = text.OneLine(fill.Replace(words.summary)) // the values of an event are only the leader's claims
	if out.State != api.EventResolved {
		out.Advice = text.OneLine(fill.Replace(words.advice))
	}
	slices.Sort(out.Agents)
	return out
}

// idOf returns the ID of an event for a command, or a placeholder if the event is not recorded yet.
func idOf(e *state.Event) string {
	if e.ID == 0 {
		return "ID"
	}
	return strconv.FormatUint(e.ID, 10)
}

// wordsFor returns the wording of an event, and sets the rollout, region or node that it is about.
func wordsFor(e *api.FleetEvent) wording {
	subject, _, _ := strings.Cut(e.Subject, "/")
	if words, ok := rolloutWords[e.Kind]; ok {
		e.Rollout = subject
		switch {
		case e.Kind == api.EventRolloutHalted && e.Count == 0:
			return wording{"{rollout} has halted in wave {wave}: no machine has proved it", waits.UnprovedAdvice("{subject}")}
		case e.Kind == api.EventRolloutWaiting && e.Count > 0: // only a paused one has a count
			return stuckWords[stuckPaused]
		}
		return words
	}
	if words, ok := regionWords[e.Kind]; ok {
		e.Region = subject
		if e.Count == 0 {
			return wording{"a problem in {subject} comes and goes ({kind}), and affects no agent at the moment", "redflag events --since 2h"}
		}
		return words
	}
	if words, ok := siteWords[e.Kind]; ok {
		e.Site = e.Subject
		return words
	}
	if words, ok := nodeWords[e.Kind]; ok {
		e.Node = subject
		return words
	}
	if e.Kind == api.EventUpdatesBlocked {
		e.Rollout = subject
		return blockWords
	}
	if e.Kind == api.EventClusterRestored {
		return restoreWords
	}
	if words, ok := expiryWords[Expiring(subject)]; ok && (e.Kind == api.EventExpiryNear || e.Kind == api.EventExpiryDue) {
		return words
	}
	return wording{"{kind}: {subject}", "a node of a newer version has recorded this event: ask that node"}
}

// undoOf returns the subcommand that ends the halted rollout of a finding.
func undoOf(st *state.Machine, f *state.Finding) string {
	installs := f.Action == api.KindInstall || f.Action == api.KindUpdateAgent
	upgrades := f.Artifact == api.PatchesArtifact && st.IsUpgrade(f.Version)
	if installs && !upgrades {
		return "rollback"
	}
	return "abort"
}

func placeholders(st *state.Machine, f *state.Finding, agents []string) *strings.Replacer {
	subject, name, _ := strings.Cut(f.Subject, "/")
	is, has := "are", "have"
	if f.Count == 1 {
		is, has = "is", "has"
	}
	first, names := "AGENT", ""
	if len(agents) > 0 {
		first, names = agents[0], ": "+text.Some(agents, f.Count, len(agents))
	}
	what := strings.TrimSpace(string(f.Action) + " " + f.Artifact + " " + f.Version)
	return strings.NewReplacer(
		"{undo}", undoOf(st, f),
		"{kind}", string(f.Kind), "{cause}", api.CaveatCause(name).Words(), "{subject}", subject, "{name}", name, "{is}", is, "{has}", has, "{first}", first, "{names}", names,
		"{site}", f.Subject, "{count}", countAgents(f.Count), "{agents}", countAgents(f.Count)+" in "+subject, "{share}", fmt.Sprintf("%d of %s", f.Count, countAgents(f.Of)),
		"{rollout}", fmt.Sprintf("rollout %s (%s)", subject, what), "{part}", cmp.Or(f.Part, subject), "{wave}", strconv.Itoa(f.Wave),
		"{problem}", copies.Cause(f.Part).Problem(), "{remedy}", copies.Cause(f.Part).Remedy(),
		"{day}", f.Time.UTC().Format(time.DateOnly), "{time}", f.Time.UTC().Format("2006-01-02 15:04 MST"),
	)
}

func countAgents(n int) string {
	if n == 1 {
		return "1 agent"
	}
	return strconv.Itoa(n) + " agents"
}
