package simulation

import "slices"

// rule is something that must hold in every scenario.
type rule string

const (
	ruleFollowUps rule = "rule 1"
	ruleStop      rule = "rule 2"
	ruleWaves     rule = "rule 3"
	ruleLate      rule = "rule 4"
	rulePatience  rule = "rule 5"
	ruleSelector  rule = "rule 6"
	ruleSite      rule = "rule 7"
	ruleRollback  rule = "rule 8"
	ruleAddUp     rule = "rule 9"
	ruleStart     rule = "rule 10"

	ruleBlocked rule = "blocks"
	ruleProof   rule = "proof"
	ruleNothing rule = "nothing to do"
	ruleCatchUp rule = "catching up"
	ruleRelease rule = "releases"
	rulePaused  rule = "paused policies"
	ruleExclude rule = "exclusions"
	ruleCutOff  rule = "cut-off nodes"
	ruleReturn  rule = "no return"
	ruleCycle   rule = "cycles"
	rulePerson  rule = "remedies"

	ruleSelected rule = "selected rollbacks"
	ruleVersion  rule = "versions"

	ruleWindow   rule = "windows"
	ruleFreeze   rule = "freezes"
	ruleHold     rule = "holds"
	ruleGate     rule = "gates"
	ruleTurn     rule = "turns"
	ruleHalf     rule = "half of a site"
	ruleOnce     rule = "once"
	ruleDataCap  rule = "allowances"
	ruleTotals   rule = "totals"
	ruleCode     rule = "codes"
	ruleForecast rule = "forecasts"
	rulePrompt   rule = "promptness"
	ruleEnd      rule = "the end"
)

// rules has the words of each rule.
var rules = map[rule]string{
	ruleFollowUps: "Follow-ups and retries keep the windows, gates, soak and turns of their rollout.",
	ruleStop:      "After a pause, halt or abort, no machine that hears of it starts on the version until an operator resumes or retries, and new machines get the one before.",
	ruleWaves:     "A wave opens the next only if one of its machines runs the change, or an operator resumes.",
	ruleLate:      "Late machines halt a rollout if two or more fail in a week, and that exceeds its limit.",
	rulePatience:  "An install waits as long as its waves, windows and freezes need, unless you set --expires.",
	ruleSelector:  "A machine begins a version only while it matches the selector, and gets none by itself that was replaced for it.",
	ruleSite:      "A turn lasts through the soak, and in a site with a broken machine only that machine changes.",
	ruleRollback:  "A rollback keeps the turns, and otherwise has its own plan, also for late machines.",
	ruleAddUp:     "The freezes of all layers add up, and so do the patch sets of 90 days.",
	ruleStart:     "After its start, an agent tries for two minutes to reach a node before it begins a change alone.",

	ruleBlocked: "No set brings a suspect version of a stopped set to a machine that has heard of the stop, unless a person has passed or released it.",
	ruleProof:   "A version of a package goes to one machine at a time until a healthy one has proved it.",
	ruleNothing: "A machine with nothing to install does not restart, and a policy repeats a running set only to be faster.",
	ruleCatchUp: "A late machine restarts once for each policy.",
	ruleRelease: "No machine gets a package of another release.",
	rulePaused:  "A paused policy creates no rollout, and its pause blocks nothing and fails no run.",
	ruleExclude: "No set brings an excluded version to a machine that has heard of the exclusion.",
	ruleCutOff:  "A node that is cut off passes on every stop that it knows.",
	ruleReturn:  "A machine gets a version that it has rolled back only from a rollout that was created or resumed after that, whatever its labels become.",
	ruleCycle:   "Waits form no cycle.",
	rulePerson:  "Each wait for a person has an open event, which names a command that ends it.",

	ruleSelected: "A rollback with --to changes only selected machines, and its rollout brings the version to none of them afterwards.",
	ruleVersion:  "A halt for failures stops the other rollouts of its version, an abort all but the earlier finished ones, and no retry passes a stop unasked.",

	ruleWindow:   "No change begins outside a window, but for a rollback on a broken machine or with --now.",
	ruleFreeze:   "Only rollbacks and urgent installs begin during a freeze.",
	ruleHold:     "No change begins during a hold.",
	ruleGate:     "No change begins while one of its gates is closed.",
	ruleTurn:     "No more machines of a site change at a time than it has turns.",
	ruleHalf:     "By default at most half of a site changes at a time, but at least one machine. A broken one rolls back without a turn.",
	ruleOnce:     "No command runs twice, and none that nobody has ordered.",
	ruleDataCap:  "No site downloads more than its allowance, but for rollbacks and urgent installs.",
	ruleTotals:   "The totals of a rollout add up, and agree with its machines.",
	ruleCode:     "Each command that waits has a code.",
	ruleForecast: "No machine changes before the time that redflag upcoming has shown, unless an operator acts.",
	rulePrompt:   "A machine that is online and waits only for its calendar begins within two polls of that time.",
	ruleEnd:      "In the end, with all links up, each machine has its version or shows a true reason.",
}

// broken lists the rules that the product breaks. Seeds ignore their breaches, and testdata/broken has a
// scenario for each that must show one.
var broken = []rule{}

// breach is one violation of a rule.
type breach struct {
	rule rule
	text string
}

func (b breach) String() string { return "BREACH of " + string(b.rule) + ": " + b.text }

func (b breach) known() bool { return slices.Contains(broken, b.rule) }
