package simulation

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/simtest"
)

// timer is the machine that runs standing policies, with a key for patch sets and the credential of an operator.
type timer struct {
	*simtest.Fleet
	source *simtest.Source
	dir    string
	next   time.Time // of the hourly run in a story
}

// newTimer starts the package source, and sets up a timer that has no policy yet.
func newTimer(f *simtest.Fleet) *timer {
	r := &timer{Fleet: f, source: f.Serve(), dir: f.T.TempDir()}
	_, output, ok := f.Run(f.T.Context(), f.Node.Host, "keys", "new", "timer", "--keys", r.dir, "--plain-keys")
	require.True(f.T, ok, output)
	r.person("keys", "delegate", "patches", "--patch-sets-only", "--public-key", filepath.Join(r.dir, "keys", "timer.pub"))
	for _, name := range []string{"1.root.json", "root.json", "targets.json"} {
		require.NoError(f.T, os.WriteFile(filepath.Join(r.dir, name), must(os.ReadFile(filepath.Join(f.Publisher.Dir, name))), 0o600))
	}
	r.person("operator", "create", "timer", "--role", "operator", "--ttl", "1y", "--out", filepath.Join(r.dir, "operator.json"))
	return r
}

// person types a command that must succeed.
func (r *timer) person(args ...string) string {
	r.T.Helper()
	_, output, ok := r.Type(args...)
	require.True(r.T, ok, output)
	return output
}

// policy writes a policy. A simulated machine cannot rehearse.
func (r *timer) policy(name, text string) {
	r.T.Helper()
	text = withoutZone.ReplaceAllString(text, "$0 UTC")
	text += "\nrehearse-within: 0s\nkeyring: " + r.source.Keyring + "\n"
	require.NoError(r.T, os.WriteFile(filepath.Join(r.dir, name+".yaml"), []byte(text), 0o600))
}

// withoutZone matches the lines of a policy that have times and no zone. The simulated clock shows UTC.
var withoutZone = regexp.MustCompile(`(?m)^(when|window|fetch-window): .*(\d|day|daily)$`)

func (r *timer) args(more ...string) []string {
	return append([]string{"patches", "run", "-f", r.dir, "--keys", r.dir, "--credential", filepath.Join(r.dir, "operator.json")}, more...)
}

// fire is one run.
func (r *timer) fire(flags ...string) (output string, ok bool) {
	_, output, ok = r.Run(r.T.Context(), r.Node.Host, r.args(flags...)...)
	return output, ok
}

// policyFile is a policy as the operator has written it.
type policyFile struct {
	keys     map[string]string
	excepted map[string]time.Time // by package: since when its key "except" has named it
	paused   simtest.Spans
	// failedPaused is when a run has last blamed its failure on the pause.
	failedPaused time.Time
}

var errNoTimer = errors.New(`the step "timer" must come first`)

func (s *story) addTimer([]string) (string, error) {
	s.timer = newTimer(s.Fleet)
	return "", nil
}

// writePolicy writes a policy, or changes some of its keys.
func (s *story) writePolicy(args []string) (string, error) {
	if s.timer == nil {
		return "", errNoTimer
	}
	name := args[0]
	if s.policies[name] == nil {
		s.policies[name] = &policyFile{keys: map[string]string{"security": "true", "check": unitCheck, "check-within": "10s"}, excepted: map[string]time.Time{}}
	}
	p := s.policies[name]
	_, keys := split(args[1:])
	maps.Copy(p.keys, keys)
	maps.DeleteFunc(p.keys, func(_, value string) bool { return value == "" })
	if culprit := keys["except"]; culprit != "" {
		p.excepted[culprit] = cmp.Or(p.excepted[culprit], time.Now())
	}
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(p.keys)) {
		fmt.Fprintf(&text, "%s: %s\n", key, p.keys[key])
	}
	s.timer.policy(name, text.String())
	return "", nil
}

// unitCheck is a health check that the key of a timer may sign.
const unitCheck = "unit:app.service"

// offer puts new versions of packages into the source.
func (s *story) offer(args []string) (string, error) {
	if s.timer == nil {
		return "", errNoTimer
	}
	r, err := parseRelease(args)
	if err == nil {
		s.timer.source.Release(r)
	}
	return "", err
}

// approve lets a person approve the security updates that the last scans show.
func (s *story) approve(args []string) (string, error) {
	if s.timer == nil {
		return "", errNoTimer
	}
	flags := []string{"--security", "--yes", "--no-wait", "--rehearse-within", "0s", "--check", unitCheck, "--check-within", "10s", "--keyring", s.timer.source.Keyring}
	return s.redflag(slices.Concat([]string{"patches", "approve"}, args, flags))
}

// timerRuns reports whether the timer is on and has a policy.
func (s *story) timerRuns() bool { return len(s.policies) > 0 && !s.timerOff.Has(time.Now()) }

// tick runs the policies if a full hour has come.
func (s *story) tick() {
	if !s.timerRuns() || time.Now().Before(s.timer.next) {
		return
	}
	output, _ := s.timer.fire() // a run that fails shows in what the machines lack
	s.trace("the timer", output)
	for name, p := range s.policies {
		if strings.Contains(output, "error: "+name+": the policy is paused") {
			p.failedPaused = time.Now()
		}
	}
	s.timer.next = time.Now().Truncate(time.Hour).Add(time.Hour)
}
