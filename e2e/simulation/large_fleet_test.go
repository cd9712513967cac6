package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/simtest"
	"redflag/internal/testing/tier"
)

const (
	largeSet = "2035-01-01-weekly"
	// largeWindow is the window of all machines but the canary, on the first day.
	largeWindow, windowOpens, windowCloses = "daily 01:15-04:15", "Jan 1 01:15", "Jan 1 04:15"
	// changeTime is how long an install takes with its reboot.
	changeTime = 10 * time.Minute
)

// siteSizes are repeated until the fleet is complete. Sites of an odd size need the most turns.
var siteSizes = []int{2, 3, 1, 2, 5, 3, 2, 50, 2, 1, 3, 7, 2, 12, 2, 25}

// largeFleet is a fleet on its patch day.
type largeFleet struct {
	*story
	sizes   map[string]int // by site
	offline []*simtest.Machine
}

// withLargeFleet calls f when the window opens, after the canary has proved a set that needs a reboot.
func withLargeFleet(t *testing.T, f func(*largeFleet)) {
	t.Helper()
	tier.CI(t, "simulates many machines for hours")
	simtest.RunFleet(t, func(fleet *simtest.Fleet) {
		fleet.BootTime = changeTime - simtest.InstallTime
		l := &largeFleet{story: newStory(fleet), sizes: map[string]int{}}
		// Polls take most of the real time. Rarer ones can only make the fleet slower.
		l.playAll("timer", "redflag settings set poll.idle=3m poll.pending=30s poll.installing=30s", "machines lab-1 ring=canary",
			`redflag settings set "maintenance.windows=`+largeWindow+`"`,
			`redflag settings set "maintenance.windows=daily 00:00-24:00" --label ring=canary`)
		l.enrol(tier.Size(0, 75, 1000))
		l.playAll("wait 2m")
		for _, m := range l.offline {
			m.Off()
		}
		l.playAll("offer openssl=2 reboot=yes", "wait 10m", `policy weekly "when=monday 00:00-01:00" soak=30m check= check-within=`)
		l.pass(time.Until(simulated(windowOpens)))
		require.Equal(fleet.T, 2, l.shown().Wave)
		f(l)
	})
}

// enrol sets up sites until the fleet has n machines, and chooses those that are to be offline.
func (l *largeFleet) enrol(n int) {
	for i := 0; len(l.Machines) < n; i++ {
		site := fmt.Sprint("site", i)
		l.sizes[site] = min(siteSizes[i%len(siteSizes)], n-len(l.Machines))
		for k := range l.sizes[site] {
			m := l.NewMachine(fmt.Sprint(site, "-", k+1), site)
			l.labels[m.Name] = []labelled{{time.Now(), map[string]string{"site": site}}}
			m.BeginSetUp(nil)
			time.Sleep(100 * time.Millisecond)
			if len(l.Machines)%23 == 0 {
				l.offline = append(l.offline, m)
			}
		}
	}
}

func (l *largeFleet) shown() api.Rollout {
	return get[api.Rollout](&l.operator, "/v1/rollouts/"+largeSet)
}

// finish waits until no more machines begin, and requires that the last one worked within the window. It calls meanwhile
// every ten seconds, and returns the machines that were online before the window and do not work with the update.
func (l *largeFleet) finish(meanwhile func(wave int)) (unpatched []*simtest.Machine) {
	const quiet = 45 * time.Minute // more than a change and its soak
	for end := time.Now().Add(quiet); time.Now().Before(end); end = l.lastChange().Add(quiet) {
		for ; time.Now().Before(end); time.Sleep(10 * time.Second) {
			r := l.shown()
			require.NotEqual(l.T, api.RolloutHalted, r.State, r.Reason)
			meanwhile(r.Wave)
		}
	}
	var last time.Time
	for _, m := range l.Machines {
		switch all := m.Record().Changes; {
		case slices.Contains(l.offline, m):
		case len(all) == 0 || !all[0].Succeeded():
			unpatched = append(unpatched, m)
		case all[0].Worked.After(last):
			last = all[0].Worked
		}
	}
	l.T.Logf("%d machines, %d of them offline: the last change worked %s after the window had opened",
		len(l.Machines), len(l.offline), last.Sub(simulated(windowOpens)).Round(time.Minute))
	require.WithinRange(l.T, last, simulated(windowOpens), simulated(windowCloses))
	require.Empty(l.T, l.breaches())
	require.Empty(l.T, l.orderOf(largeSet).stops)
	return unpatched
}

func TestLargeFleetIsPatchedInOneWindow(t *testing.T) {
	withLargeFleet(t, func(l *largeFleet) {
		require.Zero(l.T, len(l.finish(func(int) {})), "machines are left")
		r := l.shown()
		require.Equal(l.T, api.RolloutDone, r.State)
		require.Equal(l.T, 3, r.Waves)
		require.Zero(l.T, r.Failures())
	})
}

// crash is something that happens to a machine during its turn, just after the update has worked there.
type crash struct {
	wave, siteSize int
	dies           bool // the machine stays off; otherwise only a service stops
}

func TestCrashesDelayOnlyTheirOwnSites(t *testing.T) {
	withLargeFleet(t, func(l *largeFleet) {
		// One crash is more than the tenth of a small fleet tolerates.
		early := tier.Size(3, 3, 2)
		crashes := []crash{{3, 2, true}, {3, 3, true}, {early, 50, true}, {3, 2, false}, {early, 5, false}}
		hit, waits := map[string]*simtest.Machine{}, map[string]bool{} // by site
		unpatched := l.finish(func(wave int) {
			crashes = slices.DeleteFunc(crashes, func(c crash) bool {
				m := l.victim(c, wave, hit)
				switch {
				case m == nil:
					return false
				case c.dies:
					m.Off()
				default:
					m.Crash("curl")
				}
				hit[m.Site], waits[m.Site] = m, c.dies && c.siteSize/2 == 1
				return true
			})
		})
		require.Empty(l.T, crashes)
		require.Equal(l.T, len(hit), new(l.shown()).Failures())
		late := map[string]bool{}
		for _, m := range unpatched {
			late[m.Site] = late[m.Site] || m != hit[m.Site]
			require.NotNil(l.T, hit[m.Site], m.Name)
		}
		for site := range hit {
			require.Equal(l.T, waits[site], late[site], "whether %s, with %d machines, is late:\n%s", site, l.sizes[site], l.accountOf(site))
		}
	})
}

// accountOf returns the lines of the account that name a machine of a site.
func (l *largeFleet) accountOf(site string) string {
	others := func(line string) bool { return !strings.Contains(line, site+"-") }
	return strings.Join(slices.DeleteFunc(strings.Split(l.account(), "\n"), others), "\n")
}

// victim returns a machine to which a crash can happen now, or nil. Its site has had none, and has machines still to change.
func (l *largeFleet) victim(c crash, wave int, hit map[string]*simtest.Machine) *simtest.Machine {
	for _, m := range l.Machines {
		if wave != c.wave || l.sizes[m.Site] != c.siteSize || hit[m.Site] != nil {
			continue
		}
		follows := func(o *simtest.Machine) bool {
			return o.Site == m.Site && !slices.Contains(l.offline, o) && len(o.Record().Changes) == 0
		}
		all := m.Record().Changes
		if len(all) == 0 {
			continue
		}
		if worked := time.Since(all[0].Worked); worked >= 20*time.Second && worked < 30*time.Second && slices.ContainsFunc(l.Machines, follows) {
			return m
		}
	}
	return nil
}
