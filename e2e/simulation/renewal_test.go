package simulation

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/simtest"
	"redflag/internal/testing/tier"
)

// One command brings a timer back two weeks after everything has expired, and lasts for a year without a warning.
func TestYearlyRenewal(t *testing.T) {
	tier.CI(t, "simulates a fleet for hours")
	simtest.RunFleet(t, func(f *simtest.Fleet) {
		t := f.T
		s := newStory(f)
		s.playAll("timer")
		r := s.timer
		inDays := func(n int) string { return time.Now().UTC().AddDate(0, 0, n).Format(time.DateOnly) }
		skip := func(days int) {
			s.switchNode(false)
			time.Sleep(time.Duration(days) * simtest.Day)
			s.switchNode(true)
		}
		expiries := func() []string {
			time.Sleep(30 * time.Minute)
			return slices.DeleteFunc(r.unresolved(), func(event string) bool { return !strings.HasPrefix(event, "expiry_") })
		}
		asTimer := func(args ...string) (output string, ok bool) {
			_, output, ok = f.Run(t.Context(), f.Node.Host, append(args, "--credential", filepath.Join(r.dir, "operator.json"))...)
			return output, ok
		}
		require.Contains(t, r.person("keys", "delegate", "patches", "--patch-sets-only"), "due before "+inDays(365))
		r.person("operator", "create", "guest", "--ttl", "30d")
		output, ok := asTimer("keys", "renew", "--yes", "--keys", r.dir)
		require.False(t, ok)
		require.Contains(t, output, `signed in as "timer", who is not an admin`)

		skip(380)
		require.Subset(t, expiries(), []string{"expiry_due operator/timer", "expiry_due metadata/root", "expiry_due metadata/targets"})
		for _, e := range s.openEvents() {
			if e.Subject == "operator/timer" {
				require.Contains(t, e.Advice, "redflag keys renew;")
			}
		}
		_, output, ok = f.Type("keys", "renew")
		require.False(t, ok, "nobody has confirmed")
		require.Regexp(t, `timer +operator +expired`, output)
		output, ok = asTimer("operator", "whoami")
		require.False(t, ok)
		require.Contains(t, output, "redflag keys renew")

		require.Contains(t, r.person("keys", "renew", "--yes"), "due before "+inDays(400))
		require.ElementsMatch(t, []string{"expiry_near operator/guest", "expiry_due operator/guest"}, expiries())
		r.person("operator", "revoke", "guest")
		skip(366)
		require.Empty(t, expiries())
		output, ok = asTimer("keys", "renew", "patches", "--keys", r.dir)
		require.True(t, ok, output)
	})
}
