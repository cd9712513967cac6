package main

var confined = suite{
	id: "confined", title: "A rollout on a node with 0.4 cores, beside earlier releases",
	about: `16,000 light agents (examples/fleet) poll every 20 s on average, and a control group limits their node to 0.4 cores.
The goals are ratios to releases in the same run, so they tell slower code from a slower machine.`,
	method: `Release 1.0.0 and this version take turns, three times. The last release, 1.1.0, runs once after the second pair,
and is compared with the median of this version. Each run has a new node and a new fleet, and the agents are always this version's.
Processor time is the node's, from the creation of the rollout to its end, with all polls of that time.`,
	command: "make bin/releases/redflag-df8abc3d bin/releases/redflag-f9356806 && REDFLAG_FLEET=confined " +
		goTest("./e2e/scale", "TestConfinedNodeBesideReleases"),
	rows: []string{
		"processor time, median", "processor time of 1.0.0, median", "processor time / 1.0.0, median of the pairs",
		"the same, lowest", "the same, highest", "processor time / last release",
		"time of the rollout, median", "time of the rollout / last release", "polls that took over 250 ms, median",
	},
}
