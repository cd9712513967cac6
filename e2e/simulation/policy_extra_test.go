package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// TestPolicySendsTheRestOfAStoppedSet names the bad package between two dates, while the source has moved on.
func TestPolicySendsTheRestOfAStoppedSet(t *testing.T) {
	tier.CI(t, "simulates a fleet for hours")
	withTimer(t, func(r *timer) {
		t := r.T
		const weekly = "when: monday 00:00-01:00\nwindow: daily 03:00-05:00\n"
		r.policy("weekly", weekly)
		r.offer("sudo=2 curl=2")
		r.says("approved 2035-01-01-weekly")
		const block = "blocked: curl 2, sudo 2\n  because rollout 2035-01-01-weekly was aborted"
		require.Contains(t, r.person("rollout", "abort", "2035-01-01-weekly"), block)
		for _, command := range [][]string{{"patches"}, {"patches", "sets"}, {"rollout", "show", "2035-01-01-weekly"}} {
			require.Contains(t, r.person(command...), block)
			require.Contains(t, r.person(append(command, "--json")...), `"cause": "aborted"`)
		}
		r.createsNothing("blocked: curl 2, sudo 2")

		r.offer("curl=3 tzdata=2")
		r.person("rollout", "create", "--kind", "scan", "--to", "all", "--watch")
		r.policy("weekly", weekly+"except: sudo")
		r.says("approved the rest of a blocked set")
		r.createsNothing("nothing is due")
		sleepUntil("Jan 1 05:00")
		r.createsNothing("nothing is due")
		require.Equal(t, map[string]string{"curl": "2", "openssl": "1", "sudo": "1", "tzdata": "1"}, r.Machine("shop-1").Record().Packages)
		require.Contains(t, r.person("rollout", "resume", "2035-01-01-weekly"), "no longer blocked, so any patch set may install them: sudo 2")
	})
}

func TestPolicyRepeatsARunningSetOnlyToBeFaster(t *testing.T) {
	tier.CI(t, "simulates a fleet for hours")
	withTimer(t, func(r *timer) {
		r.offer("curl=2")
		r.policy("a", "when: monday\nwindow: sat 12:00-14:00")
		r.policy("b", "when: monday\nwindow: sat 02:00-05:00")
		r.policy("c", "when: monday\nwindow: thu 02:00-05:00")
		r.policy("d", "when: monday\nwindow: thu 02:00-05:00")
		r.says("b: nothing new is missing for 2035-01-01: 2035-01-01-a already contains all updates that the policy selects")
		sets, _ := r.sets()
		require.Equal(r.T, []string{"2035-01-01-a", "2035-01-01-c"}, sets)
	})
}

// TestPolicyCatchesUpWithOneInstall enrols a machine after two dates. It gets nothing that is newer than the second.
func TestPolicyCatchesUpWithOneInstall(t *testing.T) {
	tier.CI(t, "simulates days")
	withTimer(t, func(r *timer) {
		t := r.T
		r.policy("daily", "when: daily 00:00-01:00")
		r.offer("sudo=2")
		r.says("approved 2035-01-01-daily")
		sleepUntil("Jan 2 00:00")
		r.offer("curl=2")
		r.says("approved 2035-01-02-daily")
		time.Sleep(time.Hour)
		r.offer("sudo=3 tzdata=2")
		r.NewMachine("spare", "shop").SetUp(nil)
		time.Sleep(30 * time.Minute)
		r.says("approved a catch-up")
		r.createsNothing("nothing is due")
		time.Sleep(4 * time.Hour)
		require.Len(t, r.changes("spare", time.DateOnly), 1)
		require.Equal(t, r.Machine("shop-1").Record().Packages, r.Machine("spare").Record().Packages)
	})
}
