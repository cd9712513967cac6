package simulation

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/simtest"
	"redflag/internal/testing/tier"
)

var (
	duration  = flag.Duration("duration", 0, "play new seeds for this long")
	firstSeed = flag.Uint64("seed", 0, "the first of the new seeds; without -duration, the only one")
	wanted    = flag.String("rule", "", `look only for breaches of this rule, such as "rule 2", also if it is known to be broken`)
	tries     = flag.Int("shrink", 120, "how many shorter forms of a failed scenario to play")
)

const (
	shrinkFor = 5 * time.Minute
	// stuckAfter is the real time after which a scenario counts as stuck. A busy loop stops the simulated clock.
	stuckAfter = 5 * time.Minute
)

// fixedSeeds are those of .ci/run. In this order they notice if an agent ignores a hold, a freeze or a window, and if
// a node ignores a turn. After a change of draw, break each of these on purpose and choose the seeds again.
var fixedSeeds = []uint64{1145, 2011, 2932, 1878}

// findingSeeds have found faults: a second set that ships a halted version, a cut-off node that hides a pause, and,
// depending on which machine breaks, a correction that never ends. Each must keep the steps that matter for that.
var findingSeeds = []struct {
	seed  uint64
	steps string
}{
	{10377, `(?s)policy daily .* only=openssl.*policy monthly.*offer openssl=3 crashes`},
	{10523, `--fetch-ahead\nwait 1h\noff ship-1\nredflag rollout pause LAST\nwait 5m\nsail`},
	{12943, `(?s)publish app 4 fails.*--per-site 1 --wave 1[^\n]*\nsettle`},
}

func TestFindingSeeds(t *testing.T) {
	tier.CI(t, "simulates days")
	for _, f := range findingSeeds {
		require.Regexp(t, f.steps, strings.Join(draw(f.seed), "\n"), "draw has changed: choose another seed")
		playSeed(t, f.seed)
	}
}

func TestFixedSeeds(t *testing.T) {
	tier.CI(t, "simulates a fleet for hours")
	for _, seed := range fixedSeeds {
		playSeed(t, seed)
	}
}

// TestNewSeeds is make simulate. .ci/run plays one seed.
func TestNewSeeds(t *testing.T) {
	seed := *firstSeed
	if seed == 0 && *duration == 0 {
		t.Skip("needs -duration or -seed: make simulate")
	}
	if seed == 0 {
		seed = rand.Uint64N(1e9) + 1
	}
	first, end := seed, time.Now().Add(*duration)
	for playSeed(t, seed) && time.Now().Before(end) {
		seed++
	}
	t.Logf("played %d seeds, from %d to %d", seed-first+1, first, seed)
}

// playSeed plays the scenario of a seed, and reports whether it has passed. Otherwise it prints a short form.
func playSeed(t *testing.T, seed uint64) bool {
	t.Helper()
	return t.Run(fmt.Sprint(seed), func(t *testing.T) {
		steps := draw(seed)
		defer func() {
			if t.Failed() {
				t.Logf("the scenario of seed %d:\n\n%s\n----\n", seed, strings.Join(steps, "\n"))
			}
		}()
		all, account, err := playSteps(t, steps)
		require.NoError(t, err)
		found := firstOf(all, breach.counts)
		if found == nil {
			return
		}
		t.Logf("%s; looking for a shorter scenario for up to %s", found, shrinkFor)
		end := time.Now().Add(shrinkFor)
		steps = shrink(steps, *tries, func(steps []string) bool {
			if time.Now().After(end) {
				return false
			}
			all, shorter, _ := playSteps(t, steps) // a step may have lost its machine
			b := firstOf(all, func(b breach) bool { return b.rule == found.rule })
			if b != nil {
				found, account = b, shorter
			}
			return b != nil
		})
		t.Errorf("%s\n%s\n\n%s", found, rules[found.rule], account)
	})
}

// counts reports whether this run looks for a breach.
func (b breach) counts() bool { return string(b.rule) == *wanted || (*wanted == "" && !b.known()) }

func firstOf(all []breach, is func(breach) bool) *breach {
	if i := slices.IndexFunc(all, is); i >= 0 {
		return &all[i]
	}
	return nil
}

// playSteps plays a scenario, and returns its breaches and an account of it. An error means that a step makes no sense.
func playSteps(t *testing.T, steps []string) (all []breach, account string, err error) {
	t.Helper()
	defer time.AfterFunc(stuckAfter, func() {
		debug.SetTraceback("all")
		panic("the simulated clock stands still in this scenario:\n\n" + strings.Join(steps, "\n"))
	}).Stop()
	simtest.RunFleet(t, func(f *simtest.Fleet) {
		s := newStory(f)
		for _, step := range steps {
			if _, err = s.play(step); err != nil {
				err = fmt.Errorf("%s: %w", step, err)
				return
			}
		}
		s.switchNode(true)
		all = s.breaches()
		account = s.account()
	})
	return all, account, err
}
