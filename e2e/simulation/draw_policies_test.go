package simulation

import (
	"fmt"
	"slices"
	"time"

	"redflag/e2e/simtest"
)

// This file draws the scenarios in which two policies and a person approve updates from one source.

var patchHappenings = []feature{
	{"", 2, (*drawing).offer},
	{"", 3, (*drawing).approve},
	{"", 3, func(d *drawing) { d.stop(lastRollout) }},
	{"", 1, func(d *drawing) { d.add("redflag artifacts withdraw patches", lastVersion) }},
	{"", 1, func(d *drawing) { d.add("policy", pick(d, "daily", "monthly"), "except="+d.offered) }},
	{"", 2, (*drawing).newMachines},
	{"", 3, func(d *drawing) {
		d.add("redflag policies", pick(d, "pause", "pause", "resume"), pick(d, "daily", "monthly"))
	}},
	{"resume", 2, func(d *drawing) { d.add("redflag rollout resume", lastRollout) }},
	{"retry", 1, func(d *drawing) { d.add("redflag rollout retry", lastRollout, "--anyway --rollout-id", d.id("retry")) }},
	{"off", 3, func(d *drawing) { d.add(pick(d, "off", "off", "on"), pick(d, d.canary, d.machine(), "timer")) }},
	{"cut", 2, func(d *drawing) { d.add(pick(d, "cut", "unplug", "connect"), d.machine()) }},
	{"restarts", 2, func(d *drawing) { d.add("restart", pick(d, "node", d.machine())) }},
	{"wipe", 1, func(d *drawing) { d.add("wipe", d.machine()) }},
	{"releases", 2, (*drawing).moveOn},
	{"ship", 4, func(d *drawing) { d.add(pick(d, "sail", "sail", "dock")) }},
	{"leaders", 2, (*drawing).changeLeader},
}

// patchDays draws the dates of a daily and a monthly policy, and what happens between them.
func (d *drawing) patchDays() {
	d.features["releases"] = d.chance(35)
	d.add("timer")
	d.enrol()
	for d.chance(50) {
		d.add(pick(d, "remove", "remove", "remove", "pin"), pick(d, "openssl", d.packageName()), pick(d, d.canary, d.machine()))
	}
	for d.sometimes("releases", 50) {
		d.moveOn()
	}
	d.policy("daily", `"when=daily 02:00-03:00"`, pick(d, "only=openssl", "security=true"))
	d.policy("monthly", fmt.Sprintf(`"when=first monday %s-12:00"`, pick(d, "03:00", "06:00", "09:00")))
	d.add("at 01:30")
	for range 1 + d.IntN(3) {
		d.offer()
	}
	d.add("at", pick(d, "01:50", "02:40", "02:40", "05:30"))
	bag := d.bag(patchHappenings)
	for range 2 + d.IntN(5) {
		d.perhapsExclude()
		pick(d, bag...).draw(d)
		d.pass(pick(d, "5m", "1h", "3h", "3h"))
	}
	if d.chance(40) {
		d.offer()
		d.add("at 05:00")
	}
	if d.chance(50) {
		d.newMachines()
	}
}

// perhapsExclude sometimes excludes the latest update or its whole package, or withdraws the latest exclusion.
func (d *drawing) perhapsExclude() {
	oneOf := func(all ...string) string { return all[d.excluder.IntN(len(all))] }
	switch n := d.excluder.IntN(100); {
	case n < 20:
		d.excluded++
		step := []string{
			"redflag patches exclude", oneOf(d.offered, fmt.Sprint(d.offered, "=", d.offeredVersion)),
			"--to", oneOf("all", "all", "site=shop", "ring=canary"), "--reason drawn",
		}
		if d.excluder.IntN(4) == 0 {
			step = append(step, "--until", d.now.Add(simtest.Day).Format(time.DateOnly))
		}
		d.add(step...)
	case n < 30 && d.excluded > 0:
		d.add("redflag patches exclude --withdraw", fmt.Sprint(d.excluded))
	}
}

func (d *drawing) policy(name string, keys ...string) {
	plan := []string{pick(d, "wave=label:ring=canary", "wave=label:ring=canary", "wave=1"), pick(d, "soak=30m", "soak=2h")}
	for _, key := range []string{"per-site=1", "reboot=always", "fetch-ahead=true", "no-retry=true"} {
		if d.chance(35) {
			plan = append(plan, key)
		}
	}
	if d.sometimes("windows", 50) {
		plan = append(plan, `"window=daily 04:00-11:00"`, fmt.Sprint("download-early=", name == "daily"))
	}
	d.add(slices.Concat([]string{"policy", name}, keys, d.varyPolicy(plan))...)
}

func (d *drawing) packageName() string { return pick(d, simtest.PackageNames...) }

func (d *drawing) moveOn() { d.add(pick(d, "upgrade", "drift"), d.machine()) }

// offer lets the source offer an update, perhaps a bad one.
func (d *drawing) offer() {
	d.versions++
	d.offered = pick(d, "openssl", d.packageName(), d.packageName())
	d.offeredVersion = d.versions
	step := []string{"offer", fmt.Sprint(d.offered, "=", d.versions)}
	if d.sometimes("faults", 50) {
		step = append(step, string(pick(d, simtest.Crashes, pick(d, faults...), pick(d, faults...))))
		if d.chance(20) {
			step = append(step, "on="+d.machine())
		}
	}
	if d.chance(50) {
		step = append(step, "reboot=yes")
	}
	d.add(step...)
}

// approve lets a person approve a set, and roll it out.
func (d *drawing) approve() {
	set := fmt.Sprint("2035.", len(d.steps))
	d.add("approve", set, pick(d, "--reboot if-needed", "--reboot always", "--only "+d.offered, "--except "+d.offered))
	if d.chance(30) {
		d.stop(lastRollout)
	}
	d.create(set, "--to all", d.varyPlan(pick(d, "--wave label:ring=canary --soak 30m", "--wave 1 --per-site 1", "--max-failure-ratio 10")))
}
