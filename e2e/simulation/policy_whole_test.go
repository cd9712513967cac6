package simulation

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/simtest"
	"redflag/internal/testing/tier"
)

// TestPausedPolicyMakesUpForItsDate pauses a policy across a date, and then renames and removes it.
func TestPausedPolicyMakesUpForItsDate(t *testing.T) {
	tier.CI(t, "simulates days")
	withTimer(t, func(r *timer) {
		t := r.T
		const text = "# the tills\nwhen: daily 00:00-01:00\nexcept: curl"
		r.policy("daily", text)
		r.offer("sudo=2")
		r.says("approved 2035-01-01-daily")
		require.Regexp(t, `(?s)verified, signed by the timer's key.*# the tills.*except: curl`, r.person("policies", "show", "daily", "--keys", r.Publisher.Dir))
		require.Contains(t, r.person("policies", "show", "daily", "--keys", t.TempDir()), "NOT VERIFIED")

		r.person("policies", "pause", "daily", "--reason", "stocktaking")
		r.offer("openssl=2")
		sleepUntil("Jan 2 00:30")
		require.Equal(t, "2", r.Machine("shop-1").Record().Packages["sudo"], "the rollout has gone on")
		r.person("rollout", "create", "--kind", "scan", "--to", "all", "--watch")
		r.createsNothing("the patch day 2035-01-02 waits")
		_, status, _ := r.Type("status")
		require.Contains(t, status, "no notifier runs")
		require.Contains(t, status, "since 2035-01-01 (stocktaking)")
		require.Contains(t, r.person("upcoming"), "since 2035-01-01 (stocktaking)")
		require.Contains(t, r.person("agents", "show", "shop-1"), "its policy daily is paused")

		require.Contains(t, r.person("policies", "resume", "daily"), "A date has passed")
		r.says("approved 2035-01-02-daily")

		require.NoError(t, os.Rename(filepath.Join(r.dir, "daily.yaml"), filepath.Join(r.dir, "shops.yaml")))
		r.says("daily: this timer no longer has the policy")
		require.Equal(t, "shops", r.reported()[0].Name)
		_, _, ok := r.Run(t.Context(), r.Node.Host, "patches", "run", "-f", filepath.Join(r.dir, "gone"), "--credential", filepath.Join(r.dir, "operator.json"))
		require.False(t, ok)
		require.Len(t, r.reported(), 1, "a directory that has vanished removes nothing")
		require.NoError(t, os.Remove(filepath.Join(r.dir, "shops.yaml")))
		r.says("shops: this timer no longer has the policy")
		require.Empty(t, r.reported())
	})
}

// TestTimerMovesWithItsPolicies has a setup on a computer without any policy. The old timer comes back once.
func TestTimerMovesWithItsPolicies(t *testing.T) {
	tier.CI(t, "simulates a fleet for hours")
	withTimer(t, func(r *timer) {
		t := r.T
		r.policy("monthly", "# the scale needs it\n\nwhen: first monday 06:00-09:00 UTC # quiet\nexcept: [curl]\nsoak: 2h\nwave: label:ring=canary")
		r.policy("critical", "when: daily\nonly: openssl")
		r.says("monthly: next dates")

		dir := filepath.Join(t.TempDir(), "moved")
		setup := []string{"patches", "setup", "--out", dir, "--keys", r.Publisher.Dir, "--sources", simtest.SourceIP, "--mail", "none", "--yes"}
		output := r.person(setup...)
		require.Contains(t, output, "from the cluster: verified")
		require.Contains(t, output, "once, even if its computer is gone: redflag operator revoke timer\n")
		for old, moved := range map[string]string{"monthly.yaml": "monthly.yaml", "critical.yaml": "policies/critical.yaml"} {
			require.Equal(t, string(must(os.ReadFile(filepath.Join(r.dir, old)))), string(must(os.ReadFile(filepath.Join(dir, moved)))))
		}
		r.person(append(setup, "--when", "first friday")...)
		require.Regexp(t, `^# the scale needs it\s+when: first friday .* # quiet\nexcept: \[curl\]`, string(must(os.ReadFile(filepath.Join(dir, "monthly.yaml")))))

		newTimerRuns := func() {
			keys := filepath.Join(dir, "timer")
			_, output, ok := r.Run(t.Context(), r.Node.Host, "patches", "run", "-f", dir, "-f", filepath.Join(dir, "policies"),
				"--keys", keys, "--credential", filepath.Join(keys, "operator.json"))
			require.True(t, ok, output)
			time.Sleep(10 * time.Minute)
		}
		const duplicated = string(api.EventPolicyDuplicated) + " monthly"
		newTimerRuns()
		require.NotContains(t, r.unresolved(), duplicated)
		r.says("monthly: next dates")
		newTimerRuns()
		require.Contains(t, r.unresolved(), duplicated)

		r.person("operator", "revoke", "timer")
		_, key, _ := strings.Cut(output, "redflag keys revoke ")
		r.person("keys", "revoke", strings.Fields(key)[0])
		newTimerRuns()
		require.NotContains(t, r.unresolved(), duplicated)
		require.Regexp(t, `(?s)Timer: timer-2 on .*verified.*first friday`, r.person("policies", "show", "monthly", "--keys", r.Publisher.Dir))
	})
}

// TestNewPolicyMustNameItsZone has a file without a zone, before and after its policy is in force.
func TestNewPolicyMustNameItsZone(t *testing.T) {
	withTimer(t, func(r *timer) {
		t := r.T
		rest := "\nscan: false\nkeyring: " + r.source.Keyring
		write := func(text string) {
			require.NoError(t, os.WriteFile(filepath.Join(r.dir, "daily.yaml"), []byte(text+rest), 0o600))
		}
		for _, text := range []string{"when: daily 06:00-07:00", "when: daily 06:00-07:00 UTC\nwindow: 02:00-05:00"} {
			write(text)
			for _, flags := range [][]string{{"--dry-run"}, nil, nil} { // the report of a refusal does not put it in force
				output, ok := r.fire(flags...)
				require.False(t, ok, output)
				require.Contains(t, output, "a new policy must name its time zone")
			}
		}
		r.policy("daily", "when: daily Asia/Tokyo")
		r.says("00:00 JST")
		write("when: daily 06:00-07:00")
		r.says("06:00 UTC")
		r.person("policies", "remove", "daily")
		r.says("06:00 UTC") // its role has noted a date

		dir := filepath.Join(t.TempDir(), "moved")
		r.person("patches", "setup", "--out", dir, "--keys", r.Publisher.Dir, "--sources", simtest.SourceIP, "--mail", "none", "--yes")
		require.Equal(t, "when: daily 06:00-07:00"+rest, string(must(os.ReadFile(filepath.Join(dir, "policies", "daily.yaml")))))
	})
}
