package simulation

import "strings"

// This file decides how much of a drawn plan is left to the defaults.

// atOnce are the flags with which all machines change together, and are not watched.
var atOnce = []string{"--wave 100%", "--per-site 0", "--soak 0", "--download-early=false"}

// varies is chance for the variations of a plan, which the scenarios of plainSeeds do not have.
func (d *drawing) varies(percent int) bool { return d.planner.IntN(100) < percent && !d.plain }

// varyPlan returns the flags of a rollout: often none, sometimes those given with the other defaults turned off, and
// otherwise just those.
func (d *drawing) varyPlan(flags ...string) string {
	switch {
	case d.varies(35):
		flags = nil
	case d.varies(30) || d.plain:
		for _, off := range atOnce {
			if name := strings.Fields(off)[0]; !strings.Contains(strings.Join(flags, " "), name) {
				flags = append(flags, off)
			}
		}
	}
	if d.varies(15) && !strings.Contains(strings.Join(flags, " "), "--max-failure-ratio") {
		flags = append(flags, "--max-failure-ratio 0")
	}
	return strings.Join(flags, " ")
}

// varyPolicy is varyPlan for the keys of a policy's plan.
func (d *drawing) varyPolicy(keys []string) []string {
	if d.varies(35) {
		keys = nil
	}
	if d.varies(15) {
		keys = append(keys, "max-failure-ratio=0")
	}
	return keys
}
