package simulation

import (
	"fmt"
	"slices"
	"strings"

	"redflag/api"
	"redflag/e2e/simtest"
)

// This file draws episodes: several steps that make a rare situation likely.

// episodes can happen in all scenarios but those of plainSeeds.
var episodes = []feature{
	{"corrections", 6, (*drawing).correct},
	{"twins", 5, (*drawing).rollOutTwice},
	{"ship", 2, (*drawing).voyage},
	{"leaders", 2, (*drawing).changeLeader},
	{"unplug", 2, func(d *drawing) { d.absence("unplug", "connect") }},
}

// varyFleet adds a ship or many machines, and restarts some.
func (d *drawing) varyFleet() {
	var more []string
	if d.features["ship"] {
		more = []string{"ship-1", "ship-2"}[:1+d.IntN(2)]
	}
	if d.chance(12) {
		for i := range 9 {
			more = append(more, fmt.Sprint(pick(d, "shop", "kiosk", "mall"), "-", 21+i))
		}
	}
	if len(more) > 0 {
		d.add("machines", strings.Join(more, " "), "ring=beta")
		d.machines = slices.Concat(d.machines, more)
	}
	for d.chance(25) {
		d.add("restart", d.machine())
	}
}

// next publishes the next version of an artifact, and returns its name for a rollout.
func (d *drawing) next(artifact string, more ...string) string {
	d.versions++
	version := fmt.Sprint(d.versions)
	if artifact == api.PatchesArtifact {
		more = append(more, "openssl="+version)
	}
	d.add(append([]string{"publish", artifact, version}, more...)...)
	return artifact + "@" + version
}

func (d *drawing) artifact() string { return pick(d, "app", "app", api.PatchesArtifact) }

// create creates a rollout with exactly these flags.
func (d *drawing) create(what string, flags ...string) {
	id := d.id("rollout")
	d.rollouts = append(d.rollouts, id)
	d.add(append([]string{"redflag rollout create", what, "--rollout-id", id}, flags...)...)
}

// stop stops a rollout in one of the ways that all artifacts have.
func (d *drawing) stop(id string) {
	d.add("redflag rollout", pick(d, "pause", "pause", "abort", "rollback --rollout-id "+d.id("back")), id)
}

// correct rolls out a bad version in turns, and then a good one.
func (d *drawing) correct() {
	artifact := d.artifact()
	fault := pick(d, simtest.Fails, simtest.Fails, simtest.Breaks, simtest.Kills)
	d.create(d.next(artifact, string(fault)), "--to all", d.varyPlan("--per-site 1", pick(d, "--soak 30m --wave 100%", "--soak 30m --wave 1")))
	d.pass(pick(d, "1h", "3h"))
	if d.chance(40) {
		d.stop(lastRollout)
	}
	d.create(d.next(artifact), "--to all", d.varyPlan("--per-site 1", pick(d, "--wave 1", "--wave 1 --soak 30m", "--wave label:ring=canary", "--wave 2")))
	if d.chance(50) {
		d.add("settle")
	} else {
		d.wait()
	}
}

// rollOutTwice creates two rollouts of one version, and stops one of them.
func (d *drawing) rollOutTwice() {
	what := d.next(d.artifact())
	for range 2 {
		d.create(what, "--to", pick(d, "all", "all", "all --per-site 1 --soak 30m", "label:ring=canary", "label:site=shop"))
		d.pass(pick(d, "1m", "20m", "1h"))
	}
	id := pick(d, d.rollouts[len(d.rollouts)-2:]...)
	if d.chance(60) {
		d.add("redflag rollout rollback", id, "--rollout-id", d.id("back"))
	} else {
		d.stop(id)
	}
	d.wait()
}

// voyage cuts the ship off, often while one of its machines is ready for a change, and asleep.
func (d *drawing) voyage() {
	const m = "ship-1"
	if d.chance(80) {
		d.add("hold 2h", m)
		d.create(d.next(d.artifact()), "--to all", pick(d, "--wave 100% --fetch-ahead", "--wave 100% --fetch-ahead", "--fetch-ahead --wave 50%"))
		d.pass("1h")
	}
	if d.chance(70) {
		d.add("off", m)
	}
	if d.chance(80) {
		d.stop(lastRollout)
	}
	d.pass("5m")
	d.add("sail")
	d.pass(pick(d, "5m", "20m", "1h"))
	d.add("on", m)
	d.pass("2h")
	if d.chance(70) {
		d.add("dock")
	}
}

// changeLeader lets another node lead while a rollout runs.
func (d *drawing) changeLeader() {
	if d.chance(50) {
		d.create(d.next("app"), "--to all --wave 1 --per-site 1 --soak 30m")
		d.pass(pick(d, "1m", "5m", "20m"))
	}
	d.add("failover")
	if d.chance(40) {
		d.stop(lastRollout)
	}
	d.pass(pick(d, "5m", "20m"))
	d.add("failback")
}
