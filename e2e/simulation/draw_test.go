package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/e2e/simtest"
)

// drawing draws a scenario from a seed. It knows nothing about what its steps cause, so some commands are refused.
type drawing struct {
	*rand.Rand
	reboots        *rand.Rand // has numbers of its own, so that it changes nothing else about a seed
	excluder       *rand.Rand // likewise
	planner        *rand.Rand // likewise
	excluded       int        // how many exclusions it has drawn
	steps          []string
	now            time.Time // roughly
	machines       []string
	canary         string
	rollouts       []string
	versions       int
	offered        string // the package that the source has updated last
	offeredVersion int
	plain          bool
	// Each scenario has only some of the features, and so more of each.
	features map[string]bool
}

// feature is something that can happen in a scenario. weight says how often it does.
type feature struct {
	name   string
	weight int
	draw   func(*drawing)
}

var happenings = []feature{
	{"", 3, (*drawing).rollOutBundle},
	{"", 1, (*drawing).wait},
	{"patch sets", 4, (*drawing).rollOutSet},
	{"pause", 2, func(d *drawing) { d.steer("pause") }},
	{"resume", 2, func(d *drawing) { d.steer("resume") }},
	{"abort", 1, func(d *drawing) { d.steer("abort") }},
	{"retry", 2, func(d *drawing) { d.steer("retry", "--anyway --rollout-id", d.id("retry")) }},
	{"rollback", 3, (*drawing).rollBack},
	{"off", 3, func(d *drawing) { d.absence("off", "on") }},
	{"cut", 2, func(d *drawing) { d.absence("cut", "connect") }},
	{"restarts", 2, func(d *drawing) { d.add("restart", pick(d, "node", d.machine(), d.machine())) }},
	{"outage", 1, func(d *drawing) { d.add("off node"); d.pass(pick(d, "5m", "2h")); d.add("on node") }},
	{"new", 3, (*drawing).newMachines},
	{"wipe", 1, func(d *drawing) { d.add("wipe", d.machine()) }},
	{"labels", 2, func(d *drawing) {
		d.add("redflag agents label", d.machine(), "ring="+pick(d, "beta", "stable", "stable"))
	}},
	{"holds", 1, (*drawing).hold},
	{"freezes", 1, (*drawing).freeze},
	{"own windows", 1, func(d *drawing) { d.set(`"maintenance.windows=22:00-06:00"`) }},
	{"weeks", 1, func(d *drawing) { d.pass("15d") }},
}

// planFlags are the flags that a rollout can get, each with its feature, the percentage of the scenarios that have it,
// and that of their rollouts.
var planFlags = []struct {
	feature            string
	scenarios, percent int
	choices            []string
}{
	{"waves", 55, 80, []string{"--wave 1", "--wave label:ring=canary", "--wave 1 --wave 50%", "--wave label:ring=canary --wave 60%", "--wave 2 --success-threshold 50"}},
	{"soaks", 65, 80, []string{"--soak 30m", "--soak 1h"}},
	{"windows", 35, 80, windowFlags},
	{"turns", 60, 80, []string{"--per-site 1", "--per-site 1", "--per-site 2"}},
	{"fetch ahead", 50, 80, []string{"--fetch-ahead"}},
	{"urgency", 25, 40, []string{"--urgent"}},
	{"expiry", 25, 60, []string{"--expires 6h", "--expires 2d"}},
	{"limit", 60, 70, []string{"--max-failure-ratio 10"}},
	{"gates", 25, 70, []string{"--gate lock"}},
	{"keep earlier", 20, 40, []string{"--keep-earlier"}},
	{"override holds", 25, 40, []string{"--override-holds-after 1h"}},
}

// windowFlags all overlap the window that a setting can give a machine.
var windowFlags = []string{`--window "02:00-04:00"`, `--window "02:00-04:00"`, `--window "23:00-00:30"`, `--window "mon-fri 02:00-02:30"`}

// plainSeeds is the number of seeds that draw neither episodes nor policies, so that new ones leave their scenarios alone.
const plainSeeds = 10_000

// draw returns the scenario of a seed.
func draw(seed uint64) []string {
	d := &drawing{Rand: rand.New(rand.NewPCG(seed, 0)), now: simtest.Start, versions: 1, plain: seed < plainSeeds, features: map[string]bool{"": true}}
	d.reboots = rand.New(rand.NewPCG(seed, 1))
	d.excluder = rand.New(rand.NewPCG(seed, 2))
	d.planner = rand.New(rand.NewPCG(seed, 3))
	for _, f := range happenings {
		d.features[f.name] = f.name == "" || d.chance(40)
	}
	for _, f := range planFlags {
		d.features[f.feature] = d.chance(f.scenarios)
	}
	d.features["slow link"] = d.chance(40)
	d.features["faults"], d.features["allowance"], d.features["weeks"] = d.chance(65), d.chance(15), d.chance(12)
	if d.plain {
		d.rollOuts(3 + d.IntN(7))
		d.add("settle")
		return d.steps
	}
	for _, f := range episodes {
		d.features[f.name] = d.chance(30)
	}
	d.features["weeks"] = d.sometimes("weeks", 25)
	if d.features["ship"] { // an hour with two nodes costs as much as ten with one
		for _, slow := range []string{"weeks", "windows", "own windows", "freezes"} {
			d.features[slow] = false
		}
	}
	switch {
	case d.chance(45):
		d.features["ship"] = d.features["ship"] && d.chance(25)
		d.patchDays()
	case d.features["ship"]:
		d.enrol()
		d.begin()
		d.rollouts = []string{"v1"}
		d.voyage()
		pick(d, d.bag(slices.Concat(happenings, episodes))...).draw(d)
	default:
		d.rollOuts(2 + d.IntN(5))
	}
	d.add("attend", pick(d, "first", "last"))
	return d.steps
}

// rollOuts draws a first version, a rollout, and n things that happen afterwards.
func (d *drawing) rollOuts(n int) {
	d.enrol()
	d.begin()
	if d.sometimes("patch sets", 50) {
		d.rollOutSet()
	} else {
		d.rollOutBundle()
	}
	bag := d.bag(slices.Concat(happenings, episodes))
	for range n {
		pick(d, bag...).draw(d)
	}
	if d.chance(60) {
		d.newMachines()
	}
}

// bag returns the features that the scenario has, each as often as its weight says.
func (d *drawing) bag(all []feature) (bag []feature) {
	for _, f := range all {
		if d.features[f.name] {
			bag = append(bag, slices.Repeat([]feature{f}, f.weight)...)
		}
	}
	return bag
}

func pick[T any](d *drawing, of ...T) T { return of[d.IntN(len(of))] }

func (d *drawing) chance(percent int) bool { return d.IntN(100) < percent }

// sometimes reports whether the scenario has a feature, and it is its turn.
func (d *drawing) sometimes(feature string, percent int) bool {
	return d.chance(percent) && d.features[feature]
}

func (d *drawing) add(words ...string) {
	d.steps = append(d.steps, strings.TrimSpace(strings.Join(words, " ")))
}

func (d *drawing) machine() string { return pick(d, d.machines...) }

func (d *drawing) id(kind string) string { return fmt.Sprint(kind, "-", len(d.steps)) }

func (d *drawing) pass(duration string) {
	if d.features["ship"] && must(api.ParseDuration(duration)) > 2*time.Hour {
		duration = "2h"
	}
	d.add("wait", duration)
	d.now = d.now.Add(must(api.ParseDuration(duration)))
}

func (d *drawing) wait() { d.pass(pick(d, "1m", "5m", "20m", "1h", "1h", "3h", "3h", "8h", "1d")) }

func (d *drawing) enrol() {
	idle := pick(d, "10m", "30m")
	if d.features["weeks"] {
		idle = "1h"
	}
	d.add("redflag settings set poll.idle=" + idle)
	d.machines = []string{"shop-1", "shop-2", "shop-3", "depot-1", "depot-2"}[:3+d.IntN(3)]
	d.canary = d.machine()
	d.add("machines", d.canary, "ring=canary")
	d.add("machines", strings.Join(slices.DeleteFunc(slices.Clone(d.machines), func(m string) bool { return m == d.canary }), " "), "ring=beta")
	if !d.plain {
		d.varyFleet()
	}
}

func (d *drawing) begin() {
	if d.features["allowance"] {
		d.add("redflag settings set --label site=shop site.monthly_limit=5MB")
	}
	d.add("publish app 1")
	d.add("redflag rollout create app@1 --to all --rollout-id v1", d.varyPlan())
	d.pass(pick(d, "1h", "1h", "9h"))
}

// publish publishes the next version of an artifact, perhaps with a fault, and returns its number.
func (d *drawing) publish(artifact string, more ...string) string {
	d.versions++
	step := []string{"publish", artifact, fmt.Sprint(d.versions)}
	if d.sometimes("faults", 55) {
		if step = append(step, string(pick(d, simtest.Fails, simtest.Fails, simtest.Breaks, simtest.Kills))); d.chance(30) {
			step = append(step, "on="+d.machine())
		}
	}
	d.add(append(step, more...)...)
	return step[2]
}

func (d *drawing) rollOutBundle() {
	var size []string
	if d.features["allowance"] {
		size = []string{"size=2MB"}
	}
	version := d.publish("app", size...)
	d.rollOut("app@"+version, "v"+version)
}

func (d *drawing) rollOutSet() {
	name := pick(d, simtest.PackageNames...)
	if d.chance(50) {
		d.add("pin", name, pick(d, d.canary, d.machine()))
	}
	content := []string{fmt.Sprint(name, "=", d.versions+1)}
	if d.reboots.IntN(2) == 0 {
		content = append(content, "reboot=yes")
	}
	version := d.publish(api.PatchesArtifact, content...)
	d.rollOut(version, "set"+version)
}

func (d *drawing) rollOut(what, id string) {
	if d.sometimes("holds", 60) {
		d.hold()
	}
	for d.sometimes("freezes", 45) {
		d.freeze()
	}
	if d.sometimes("gates", 50) {
		d.add("lock 1h", d.machine())
	}
	step := []string{"redflag rollout create", what, "--rollout-id", id, "--to all"}
	if d.sometimes("labels", 60) {
		step[len(step)-1] = "--to label:ring=canary,beta"
	}
	var flags []string
	for _, f := range planFlags {
		if d.sometimes(f.feature, f.percent) {
			flags = append(flags, pick(d, f.choices...))
		}
	}
	d.add(append(step, d.varyPlan(flags...))...)
	if d.rollouts = append(d.rollouts, id); d.chance(85) {
		d.wait()
	}
	if d.features["windows"] && d.sometimes("slow link", 60) {
		d.startBeforeLink()
	}
}

// steer types a command for one of the latest rollouts.
func (d *drawing) steer(verb string, flags ...string) {
	id := d.rollouts[max(0, len(d.rollouts)-1-d.IntN(5)/3)]
	if d.add(append([]string{"redflag rollout", verb, id}, flags...)...); d.chance(60) {
		d.wait()
	}
}

func (d *drawing) rollBack() {
	flags := []string{"--rollout-id", d.id("back")}
	if d.sometimes("windows", 25) {
		flags = append(flags, pick(d, windowFlags...))
	}
	if len(flags) == 2 && d.varies(30) {
		flags = append(flags, "--now")
	}
	if d.varies(30) {
		flags = append(flags, "--to label:site=shop")
	}
	d.steer("rollback", flags...)
}

// absence takes machines away, or brings them back.
func (d *drawing) absence(away, back string) {
	m := d.machine()
	for _, step := range slices.Backward(d.steps) {
		if names, gone := strings.CutPrefix(step, away+" "); gone && names != "node" && d.chance(60) {
			d.add(back, names)
			d.wait()
			return
		}
	}
	d.add(away, m)
}

// startBeforeLink switches a machine off for the night, and on again before its link is up.
func (d *drawing) startBeforeLink() {
	m := d.machine()
	d.add("off", m)
	d.add("cut", m)
	d.add("at 02:10")
	d.now = d.now.Add(-130 * time.Minute).Truncate(simtest.Day).Add(simtest.Day + 130*time.Minute)
	d.add("on", m)
	d.pass("100s")
	d.add("connect", m)
}

func (d *drawing) newMachines() {
	for range pick(d, 1, 1, 3) {
		if len(d.machines) < 9 {
			name := fmt.Sprint(pick(d, "shop", "depot"), "-", len(d.machines)+1)
			d.machines = append(slices.Clip(d.machines), name)
			d.add("machines", name, "ring=beta")
			d.pass(pick(d, "1m", "20m", "3h"))
		}
	}
}

func (d *drawing) hold() { d.add("hold", pick(d, "1h", "2h"), d.machine()) }

// set changes a setting of the cluster or of one site.
func (d *drawing) set(value string) {
	d.add("redflag settings set", pick(d, value, "--label site=shop "+value))
}

func (d *drawing) freeze() {
	first, days := d.now.AddDate(0, 0, pick(d, 0, 0, 1, 3)), pick(d, 0, 1)
	if d.sometimes("weeks", 60) {
		days = 16
	}
	d.set("maintenance.freeze=" + first.Format(time.DateOnly) + ".." + first.AddDate(0, 0, days).Format(time.DateOnly))
}
