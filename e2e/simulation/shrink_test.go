package simulation

import (
	"iter"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// shrink returns a shorter scenario that still fails. It calls fails at most tries times.
func shrink(steps []string, tries int, fails func([]string) bool) []string {
	accept := func(candidate []string) bool {
		if tries--; tries < 0 || !fails(candidate) {
			return false
		}
		steps = candidate
		return true
	}
	for before := ""; before != strings.Join(steps, "\n") && tries > 0; {
		before = strings.Join(steps, "\n")
		for size := max(1, len(steps)/3); size > 0; size /= 2 {
			for end := len(steps); end >= size; { // from the end, because later steps need earlier ones
				if accept(slices.Concat(steps[:end-size], steps[end:])) || size > 1 {
					end -= size
				} else {
					end--
				}
			}
		}
		for i := range steps {
			for again := true; again; {
				again = false
				for step := range simpler(steps[i]) {
					if again = accept(slices.Concat(steps[:i], []string{step}, steps[i+1:])); again {
						break
					}
				}
			}
		}
	}
	return steps
}

// simpler yields the step without one of its flags, machines or faults, or with a shorter wait.
func simpler(step string) iter.Seq[string] {
	return func(yield func(string) bool) {
		w := words(step)
		if shorter := map[string]string{"15d": "1d", "1d": "3h", "9h": "2h", "8h": "1h", "3h": "1h"}[w[len(w)-1]]; w[0] == "wait" && shorter != "" {
			yield("wait " + shorter)
			return
		}
		for i := 1; i < len(w); i++ {
			end := i + 1
			switch flag := strings.HasPrefix(w[i], "--"); {
			case flag && (w[i] == "--to" || w[i] == "--rollout-id"):
				continue
			case flag && end < len(w) && !strings.HasPrefix(w[end], "--"):
				end++
			case !flag && w[0] != "machines" && (w[0] != "publish" || i < 3):
				continue
			}
			if !yield(strings.Join(slices.Concat(w[:i], w[end:]), " ")) {
				return
			}
		}
	}
}

func TestShrink(t *testing.T) {
	steps := []string{
		"machines a-1 a-2 a-3 ring=beta", "publish app 2 fails on=a-1", "off a-2",
		`redflag rollout create app@2 --to all --wave 1 --fetch-ahead --window "mon 02:00-04:00" --soak 1h`, "wait 15d", "on a-2", "settle",
	}
	fails := func(steps []string) bool {
		text := strings.Join(steps, "\n")
		return !slices.ContainsFunc([]string{"a-3", "fails", "02:00", "wait"}, func(part string) bool { return !strings.Contains(text, part) })
	}
	want := []string{"machines a-3", "publish app 2 fails", `redflag rollout create app@2 --to all --window "mon 02:00-04:00"`, "wait 1h"}
	require.Equal(t, want, shrink(steps, 200, fails))
	require.Equal(t, steps, shrink(steps, 0, fails))
}
