package simulation

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/simtest"
	"redflag/internal/testing/memnet"
	"redflag/internal/testing/tier"
	"redflag/trust/signing"
)

// withTimer calls f with a canary, two other machines, and a timer that has no policy yet.
func withTimer(t *testing.T, f func(*timer)) {
	t.Helper()
	simtest.RunFleet(t, func(fleet *simtest.Fleet) {
		r := newTimer(fleet)
		fleet.Set("", api.SettingPollIdle, "15m") // polls take most of the time of a simulation
		fleet.NewMachine("lab-1", "lab").SetUp(map[string]string{"ring": "canary"})
		fleet.NewMachine("shop-1", "shop").SetUp(nil)
		fleet.NewMachine("shop-2", "shop").SetUp(nil)
		f(r)
	})
}

// offer is the step of that name.
func (r *timer) offer(args string) { r.source.Release(must(parseRelease(words(args)))) }

// says requires a run to succeed with a text.
func (r *timer) says(text string, flags ...string) string {
	r.T.Helper()
	output, ok := r.fire(flags...)
	require.True(r.T, ok, output)
	require.Contains(r.T, output, text)
	return output
}

// createsNothing requires a run to succeed with a text, and to leave the rollouts of patch sets as they are.
func (r *timer) createsNothing(text string) {
	r.T.Helper()
	_, before := r.sets()
	r.says(text)
	_, after := r.sets()
	require.Equal(r.T, before, after)
}

// sets returns the published patch sets, and the IDs of the rollouts that install any, without follow-ups.
func (r *timer) sets() (sets, rollouts []string) {
	for _, a := range must(api.List[api.Artifact](r.T.Context(), r.Node.Operator, "/v1/artifacts", nil, 0)) {
		sets = append(sets, a.Version)
	}
	for _, o := range must(api.List[api.Rollout](r.T.Context(), r.Node.Operator, "/v1/rollouts", nil, 0)) {
		if o.Kind == api.KindInstall && o.FollowUpOf == "" {
			rollouts = append(rollouts, o.ID)
		}
	}
	slices.Sort(rollouts)
	return sets, rollouts
}

// changes lists what a machine has begun to install, and when.
func (r *timer) changes(machine, layout string) (all []string) {
	for _, c := range r.Machine(machine).Record().Changes {
		all = append(all, fmt.Sprint(c.Packages, " ", c.Began.UTC().Format(layout)))
	}
	return all
}

func (r *timer) unresolved() (kinds []string) {
	var list api.EventList
	r.Node.Do(http.MethodGet, "/v1/events?state=unresolved", nil, &list)
	for _, e := range list.Items {
		kinds = append(kinds, string(e.Kind)+" "+e.Subject)
	}
	return kinds
}

// sleepUntil waits for a time such as "Jan 2 15:04" in the year of the simulation.
func sleepUntil(when string) { time.Sleep(time.Until(simulated(when))) }

func simulated(when string) time.Time {
	return must(time.Parse("2006 Jan 2 15:04", fmt.Sprint(simtest.Start.Year(), " ", when)))
}

const monthly = `when: second tuesday 06:00-09:00
security: true
wave: label:ring=canary
soak: 3h
window: daily 02:00-05:00
withdraw-after: 60d
`

// TestFiveMonthsOfAPolicy has nobody who types anything. After a set has killed
// the canary, the next one goes on without its package.
func TestFiveMonthsOfAPolicy(t *testing.T) {
	tier.Release(t, "simulates months")
	withTimer(t, func(r *timer) {
		t := r.T
		r.policy("monthly", monthly)
		const pause = 6 * time.Hour // cobra keeps half a megabyte of each run in this process
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 30))
		warned := 0
		runUntil := func(when string) {
			for end := simulated(when); time.Now().Before(end); time.Sleep(time.Until(time.Now().Truncate(pause).Add(pause))) {
				switch output, ok := r.fire(); {
				case ok:
				case strings.Contains(output, "rollout 2035-05-08-monthly is halted"):
					require.Contains(t, output, "blocked: sudo 2, because rollout 2035-05-08-monthly has halted")
					warned++
				default:
					t.Fatal(output)
				}
			}
		}
		release := func(when, update string) {
			runUntil(when)
			r.offer(update)
		}
		release("Jan 5 12:00", "openssl=2")
		release("Feb 20 12:00", "curl=2") // a week after the quiet date
		runUntil("Mar 10 12:00")
		sleepUntil("Mar 17 12:00") // the timer's machine is off
		release("Apr 9 18:00", "openssl=3")
		release("May 1 12:00", "sudo=2 kills")
		require.Zero(t, warned)
		release("Jun 1 12:00", "tzdata=2")
		runUntil("Jun 11 12:00")

		const layout = "Jan 2 15h"
		require.Equal(t, []string{"[openssl 2] Jan 10 02h", "[curl 2] Mar 18 02h", "[openssl 3] Apr 11 02h", "[sudo 2] May 9 02h"}, r.changes("lab-1", layout))
		others := []string{"[openssl 2] Jan 11 02h", "[curl 2] Mar 19 02h", "[openssl 3] Apr 12 02h"}
		for _, name := range []string{"shop-1", "shop-2"} {
			require.Equal(t, others, r.changes(name, layout))
			require.Equal(t, map[string]string{"curl": "2", "openssl": "3", "sudo": "1", "tzdata": "1"}, r.Machine(name).Record().Packages)
		}
		sets, _ := r.sets()
		require.Equal(t, []string{"2035-03-13-monthly", "2035-04-10-monthly", "2035-05-08-monthly"}, sets, "that of January is withdrawn")
		require.Greater(t, warned, 32*4)
		require.Subset(t, r.unresolved(), []string{"rollout_halted 2035-05-08-monthly", "security_overdue r1"})

		runUntil("Jun 18 12:00")
		require.Len(t, r.changes("shop-1", layout), len(others)+1)
		require.Equal(t, map[string]string{"curl": "2", "openssl": "3", "sudo": "1", "tzdata": "2"}, r.Machine("shop-2").Record().Packages)
	})
}

// TestPoliciesSideBySide has a daily policy for one package, a monthly one for all, and a file with a mistake.
func TestPoliciesSideBySide(t *testing.T) {
	tier.Release(t, "simulates days")
	withTimer(t, func(r *timer) {
		t := r.T
		r.policy("critical", "when: daily 06:00-07:00\nonly: openssl\nwindow: wed 02:00-05:00")
		r.policy("monthly", "when: every first thursday")
		r.says("monthly: no update is missing for 2034-12-07")
		r.offer("openssl=2 curl=2")
		r.says("monthly: nothing is due")

		sleepUntil("Jan 1 06:00")
		r.person("rollout", "create", "--kind", "scan", "--to", "all", "--watch")
		preview := r.says("critical: the patch day 2035-01-01 is due", "--dry-run")
		require.Contains(t, preview, "critical: today it would approve 1 package")
		require.Contains(t, preview, "monthly: next dates: Thu 2035-01-04 00:00 UTC, Thu 2035-02-01 00:00 UTC, Thu 2035-03-01 00:00 UTC\nmonthly: today it would approve 2 packages")
		sets, _ := r.sets()
		require.Empty(t, sets)

		r.policy("broken", "when: daily\nsecurty: true")
		output, ok := r.fire()
		require.False(t, ok)
		require.Contains(t, output, "approved 2035-01-01-critical")
		require.Contains(t, output, "broken.yaml:2: securty: this key is not known")
		require.NoError(t, os.Remove(filepath.Join(r.dir, "broken.yaml")))
		r.says(`"result": "not_due"`, "--json")

		sleepUntil("Jan 2 06:00")
		r.says("nothing new is missing for 2035-01-02: 2035-01-01-critical already contains all updates that the policy selects")
		r.person("rollout", "pause", "2035-01-01-critical")
		output, ok = r.fire()
		require.False(t, ok)
		require.Contains(t, output, "critical: nothing starts while rollout 2035-01-01-critical is paused")
		require.Contains(t, output, "monthly: nothing is due")
		r.person("rollout", "resume", "2035-01-01-critical")

		sleepUntil("Jan 4 00:00") // the scan and the install wait for a poll each
		r.says("approved 2035-01-04-monthly")
		time.Sleep(time.Hour)
		require.Equal(t, []string{"[openssl 2] Wed 02h", "[curl 2] Thu 00h"}, r.changes("shop-1", "Mon 15h"))
		require.Equal(t, map[string]string{"curl": "2", "openssl": "2", "sudo": "1", "tzdata": "1"}, r.Machine("shop-2").Record().Packages)
	})
}

// TestPolicyAfterAPersonHasActed does not repeat an aborted set, which the targets key can then withdraw. Once the
// timer stops, the machines become overdue.
func TestPolicyAfterAPersonHasActed(t *testing.T) {
	tier.CI(t, "simulates days")
	withTimer(t, func(r *timer) {
		t := r.T
		r.person("settings", "set", "events.security_after=36h")
		r.policy("daily", "when: daily 00:00-01:00\nwindow: sun 02:00-05:00")
		r.offer("sudo=2")
		r.says("approved 2035-01-01-daily")
		r.person("rollout", "abort", "2035-01-01-daily")
		sleepUntil("Jan 2 02:00")
		r.says("only blocked updates are missing for 2035-01-02")
		r.person("artifacts", "withdraw", "patches", "2035-01-01-daily")
		r.says("nothing is due")
		sets, _ := r.sets()
		require.Empty(t, sets)
		require.NotContains(t, r.unresolved(), string(api.EventSecurityOverdue)+" r1")
		sleepUntil("Jan 2 14:00")
		require.Contains(t, r.unresolved(), "security_overdue r1")
		require.Empty(t, r.changes("shop-1", time.DateOnly))

		r.person("keys", "delegate", "patches", "--patch-sets-only=false")
		output, ok := r.fire()
		require.False(t, ok)
		require.Contains(t, output, "its key is too powerful for the unattended patch timer")
	})
}

// TestPolicyKeepsItsSetsWithANewKey replaces the timer's key twice: with a run in between, and without.
func TestPolicyKeepsItsSetsWithANewKey(t *testing.T) {
	tier.CI(t, "simulates a fleet for hours")
	withTimer(t, func(r *timer) {
		t := r.T
		r.policy("daily", "when: daily 00:00-01:00")
		r.offer("sudo=2")
		r.says("approved 2035-01-01-daily")
		replace := func(old, name string, between func()) {
			keys := must(must(signing.Open(r.dir, signing.Options{})).Keys())
			_, output, ok := r.Run(t.Context(), r.Node.Host, "keys", "new", name, "--keys", r.dir, "--plain-keys")
			require.True(t, ok, output)
			r.person("keys", "delegate", "patches", "--public-key", filepath.Join(r.dir, "keys", name+".pub"))
			between()
			r.person("keys", "revoke", keys[slices.IndexFunc(keys, func(k signing.Key) bool { return k.Name == old })].ID)
		}
		replace("timer", "second", func() { r.says("renewed") })
		r.says("nothing is due")
		replace("second", "third", func() {})
		output, ok := r.fire()
		require.False(t, ok)
		require.Contains(t, output, "a renewal would drop its sets")
	})
}

// dying is the network of a process that is killed when an answer arrives, so that it never learns what became of its request.
type dying struct {
	*memnet.Host
	answers atomic.Int64 // that it still gets
	kill    context.CancelFunc
}

func (d *dying) Dial(ctx context.Context, dialer *net.Dialer, network, addr string) (net.Conn, error) {
	if d.answers.Load() < 0 {
		return nil, net.ErrClosed
	}
	conn, err := d.Host.Dial(ctx, dialer, network, addr)
	if err != nil {
		return nil, err
	}
	return dyingConn{conn, d}, nil
}

type dyingConn struct {
	net.Conn
	of *dying
}

func (c dyingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if strings.HasPrefix(string(p[:n]), "HTTP/") && c.of.answers.Add(-1) < 0 {
		c.of.kill()
		return 0, net.ErrClosed
	}
	return n, err
}

// TestPolicyCanBeKilled kills a run at each of its requests. The next run leaves one set and one rollout.
func TestPolicyCanBeKilled(t *testing.T) {
	tier.CI(t, "runs a policy many times")
	stride := tier.Size(4, 4, 1) // a release kills it after each answer
	withTimer(t, func(r *timer) {
		t := r.T
		r.person("settings", "set", "poll.idle=1m")
		var want []string
		for n, finished := 0, false; !finished; n++ {
			name, version := fmt.Sprintf("p%03d", n), fmt.Sprint(n+2)
			r.policy("only", "when: monday\nwave: 100%\nper-site: 0\nsoak: 0s\nname: "+name)
			r.offer("curl=" + version)
			ctx, kill := context.WithCancel(t.Context())
			network := &dying{Host: r.Node.Host, kill: kill}
			network.answers.Store(int64(n * stride))
			_, _, finished = r.Run(ctx, network, r.args()...)
			kill()
			r.says(name + ": next dates")
			r.says(name + ": nothing is due")
			time.Sleep(5 * time.Minute)
			want = append(want, "2035-01-01-"+name)
			sets, rollouts := r.sets()
			require.Equal(t, want, sets)
			require.Equal(t, want, rollouts)
			require.Equal(t, version, r.Machine("shop-1").Record().Packages["curl"])
		}
		require.Greater(t, len(want), 20/stride)
	})
}
