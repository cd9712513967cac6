package events

import (
	"cmp"
	"slices"
	"strings"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/waits"
	"redflag/node/presence"
)

// wording holds the summary of a kind of event, and the next step. See placeholders. A summary begins with the machines,
// if the event has any. Advice has one step, and after a semicolon at most one alternative or what ends the event.
type wording struct{ summary, advice string }

// rolloutWords has no advice for FailureKinds: see failureAdvice.
var rolloutWords = map[api.EventKind]wording{
	api.EventRolloutHalted:   {"{fault}{rollout} has halted in wave {wave}: it failed on {share}", ""},
	api.EventRolloutFailing:  {"{fault}{rollout} has failed on {share} so far, and continues", ""},
	api.EventRolloutWaiting:  {"{who}{rollout} has been waiting in wave {wave} since {time}", "see what it is waiting for: redflag rollout show {subject}"},
	api.EventRolloutFailed:   {"{fault}{rollout} failed on {share}", ""},
	api.EventRolloutHarmed:   {"{fault}{rollout} has left {share} silent or unhealthy", ""},
	api.EventRolloutFinished: {"{rollout} has finished on {share of agents}", ""},
}

var regionWords = map[api.EventKind]wording{
	api.EventRegionSilent: {
		"{machines} {is} silent: region {subject} has lost contact with {share}",
		"check the network between these machines and their RedFlag servers (nodes); to see the servers: redflag regions",
	},
	api.EventAgentsSilent: {
		"{machines} {is} silent (not reporting to RedFlag)",
		"check that {first} is on and has network; if so, run there: sudo redflag agent status",
	},
	api.EventAgentsDegraded: {
		"{machines} cannot install anything: a disk is full or read-only (degraded)",
		"free some disk space on {first}, or make the disk writable; to see which: redflag agents show {first}",
	},
	api.EventAgentsDamaged: {
		"{machines} may have a failing disk: stored update files had gone bad on disk",
		"check the disk of {first}; to see what was repaired: redflag agents show {first}",
	},
	api.EventAgentsRestarting: {"{who}the RedFlag agent is restarting in a loop", "see why: redflag logs --agent {first}"},
	api.EventAgentsCloned: {
		"{machines} {has} been cloned: two computers report under one name",
		"on the copy, stop the agent and run: redflag agent reset-identity; it can enrol under another name afterwards",
	},
	api.EventAgentsWithdrawn: {"{machines} still {has} a version that was withdrawn by a rollback", "see why the rollback has not worked: redflag commands --agent {first}"},
	api.EventAgentsHeld:      {"{machines} {is} held by a person or a program there, so that an update cannot begin", "see who holds it: redflag agents show {first}"},
	api.EventRebootDeferred:  {"{machines} {has} deferred a reboot", RebootAdvice("{first}")},
	api.EventSecurityOverdue: {"{machines} {has} overdue security updates, the oldest missing since {day}", "see which, and how to install them: redflag agents show {first}"},
	api.EventSecurityUnknown: {"{machines} cannot see all security updates ({cause})", "see why: redflag agents show {first}"},
}

var outdatedWords = wording{
	"{machines} {has} an agent that is too old: it gets no patches and no other command, its scans do not count, and later waves of a rollout wait for it",
	"publish the current binary with --type self, and update the agents: redflag agents update --version VERSION --to all",
}

// flappingWords are for an event of regionWords that stays open without agents.
var flappingWords = wording{"a problem in {subject} comes and goes ({kind}), and affects no machine at the moment", "see on which machines: redflag events --since 2h"}

// cutOffWords are for api.EventRegionSilent if the region's nodes are gone too.
var cutOffWords = wording{
	"{who}region {subject} is cut off: its nodes ({part}) and {share} do not answer",
	"check the region's network link and its power; if its nodes (RedFlag servers) run, it goes on by itself, and reports when the link is back",
}

var siteWords = map[api.EventKind]wording{
	api.EventAllowanceLow:     {"site {site} has used 80 % or more of its monthly data cap; the next period begins on {day}", "see what for: redflag sites show {site}"},
	api.EventAllowanceWaiting: {"{who}a download does not fit into the monthly data cap of site {site}", "raise the cap, or wait for {day}; to see how much is needed: redflag sites show {site}"},
	api.EventSiteCopies:       {"{who}site {site} {problem}", "{remedy}"},
}

var nodeWords = map[api.EventKind]wording{
	api.EventNodeLost: {
		"node {subject} does not answer",
		"start this RedFlag server again, on its host: sudo systemctl start redflag-node; if it is gone for good: redflag nodes remove {subject}",
	},
	api.EventNodeUnhealthy: {"node {subject}, a RedFlag server, is unhealthy: its check {name} is critical", "see why: redflag health"},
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
		"{who}a reboot has ended what was running but is not enabled (" + strings.Join(names, ", ") + ")",
		"where that is meant to run, also on machines that have yet to reboot: " + strings.Join(steps, ", and ") + "; to close this alert: redflag events resolve {id}",
	}
}

var restoreWords = wording{
	"the cluster was restored from a backup of {time}, and knows nothing of what came later: machines, operators and tokens that were revoked since are accepted again",
	"revoke them and stolen nodes again; once redflag health and redflag agents --differing look right, let catch-up rollouts go on: redflag events resolve {id}",
}

var expiryWords = map[Expiring]wording{
	ExpiringCA:       {"the cluster's CA {name} is valid only until {time}", "redflag ca rotate"},
	ExpiringNode:     {"the certificate of node {name} was not renewed, and is valid only until {time}", "see why: redflag logs --node {name}"},
	ExpiringOperator: {"the key or API token of {name} is valid only until {time}", "redflag operator list"},
	ExpiringMetadata: {"the signed {name} metadata is valid only until {time}", yearlyRenewal},
}

// wordsFor returns the wording of an event. shown has the first of its agents.
func wordsFor(st *state.Machine, e *state.Event, shown *api.FleetEvent, sees sight) wording {
	switch {
	case rolloutWords[e.Kind] != wording{}:
		return wordsOfRollout(st, e, sees)
	case e.Kind == api.EventUpdatesBlocked:
		return blockWords(st, e)
	case (regionWords[e.Kind] != wording{} || e.Kind == api.EventAgentsOutdated) && e.Count == 0:
		return flappingWords
	case e.Kind == api.EventAgentsOutdated:
		return outdatedWords
	case e.Kind == api.EventRegionSilent && e.Part != "":
		return cutOffWords
	case e.Kind == api.EventSecurityUnknown:
		return withSource(st, shown, regionWords[e.Kind])
	case e.Kind == api.EventRebootDeferred:
		return withObstacle(st, shown, regionWords[e.Kind])
	case slices.Contains(PolicyKinds, e.Kind):
		return policyWords(st, e)
	case e.Kind == api.EventFileMissing:
		return missingWords(e)
	case e.Kind == api.EventServicesEnded:
		return endedWords(e)
	case e.Kind == api.EventNotifierSilent:
		return notifierWords(st, e)
	case e.Kind == api.EventClusterRestored:
		return restoreWords
	case isExpiry(e):
		words := cmp.Or(expiryWords[Expiring(headOf(e))], unknownWords)
		if e.State() != api.EventResolved {
			words.advice = cmp.Or(renewalAdvice(st, e.Subject), words.advice)
		}
		return words
	}
	return cmp.Or(regionWords[e.Kind], siteWords[e.Kind], nodeWords[e.Kind], unknownWords)
}

var unknownWords = wording{"{kind}: {subject}", "a node of a newer version has recorded this event: ask that node"}

func wordsOfRollout(st *state.Machine, e *state.Event, sees sight) wording {
	words := rolloutWords[e.Kind]
	switch {
	case e.Kind == api.EventRolloutHalted && e.Part == string(api.RolloutByFailures):
		words.summary = "{rollout} has halted in wave {wave}: too few machines have succeeded"
	case e.Kind == api.EventRolloutHalted && e.Count == 0:
		return wording{"{rollout} has halted in wave {wave}: no machine has tested it", waits.UnprovedAdvice("{subject}")}
	case IsAboutMissedWindows(e):
		return stuckWords[presence.MissedWindows]
	case e.Kind == api.EventRolloutWaiting && e.Count > 0: // only a paused one has a count
		return stuckWords[stuckPaused]
	case e.Kind == api.EventRolloutWaiting:
		return cmp.Or(stuckWords[api.WaitCode(e.Part)], words)
	}
	if slices.Contains(FailureKinds, e.Kind) && e.State() != api.EventResolved {
		words.advice = failureAdvice(st, e, sees)
	}
	return words
}

func isExpiry(e *state.Event) bool {
	return e.Kind == api.EventExpiryNear || e.Kind == api.EventExpiryDue
}
