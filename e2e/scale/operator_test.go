//go:build linux

package scale

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/node/observed"
)

// operatorRun is the size of a scanned fleet, and how its commands are timed.
type operatorRun struct {
	fleetRun
	monthly int // updates that the distribution releases
	repeats int
	// rest is the pause before each command. It outlasts the time for which a node uses an answer again.
	rest time.Duration
}

// timing is how long a command takes. goal is for 10,000 machines.
type timing struct {
	command, goal string
	seconds       float64
}

// TestOperatorSide times the commands of an operator on a fleet that polls and scans, at two sizes.
func TestOperatorSide(t *testing.T) {
	if os.Getenv("REDFLAG_FLEET") != operator {
		t.Skip("make bench measures it")
	}
	const interval = 20 * time.Second
	small, smallPolls := timeCommands(t, operatorRun{fleetRun{agents: 1000, interval: interval}, 90, 3, 2500 * time.Millisecond})
	large, polls := timeCommands(t, operatorRun{fleetRun{agents: 10_000, interval: interval}, 90, 3, 5500 * time.Millisecond})
	for _, c := range small {
		harness.LeaveRow(t, "1,000 machines: "+c.command, c.seconds, "s", "")
	}
	for _, c := range large {
		harness.LeaveRow(t, "10,000 machines: "+c.command, c.seconds, "s", c.goal)
	}
	for i, c := range large {
		harness.LeaveRow(t, "ratio: "+c.command, c.seconds/small[i].seconds, "×", "≤ 12")
	}
	harness.LeaveRow(t, "slowest poll meanwhile", max(polls.Max, smallPolls.Max), "ms", "< 250")
	harness.LeaveRow(t, "node, most memory", float64(polls.MaxRSS>>20), "MiB", "")
}

// TestCommandsOnAScannedFleet is the small form of TestOperatorSide, which only checks the answers.
func TestCommandsOnAScannedFleet(t *testing.T) {
	t.Parallel()
	timeCommands(t, operatorRun{fleetRun: fleetRun{agents: 2 * machineKinds, interval: time.Second}, monthly: 24, repeats: 1})
}

// patchPolicy leaves out the steps in which a run only waits for machines. Its rollout stays with the canaries.
const patchPolicy = `when: daily 00:00-24:00 UTC
security: true
scan: false
rehearse-within: 0s
wave: label:ring=canary
soak: 12h
`

// timeCommands sets a fleet up, and returns the times of the commands and the polls during them.
func timeCommands(t *testing.T, run operatorRun) (timings []timing, polls fleetWindow) {
	t.Helper()
	m, f := scannedFleet(t, run)
	defer m.First.Stop()
	defer f.stop()
	// measure notes the median time of a command. Each output must match the pattern want.
	measure := func(name, goal string, repeats int, want string, args ...string) {
		var seconds []float64
		for range repeats {
			if run.rest > 0 && len(timings) > 0 { // the first command follows the scan at once
				polls.add(f.until(time.Now().Add(run.rest)))
			}
			began := time.Now()
			out, notes, err := m.Try(args...)
			seconds = append(seconds, time.Since(began).Seconds())
			require.NoError(t, err, notes)
			require.Regexp(t, want, out+notes)
		}
		t.Logf("%d machines, %s: %.2f s", run.agents, name, seconds)
		slices.Sort(seconds)
		timings = append(timings, timing{name, goal, seconds[repeats/2]})
	}
	figuresOfAll := fmt.Sprintf(`eu +%d +0 %% +%[1]d `, run.agents)
	measure("compliance just after a scan of all", "≤ 1", 1, figuresOfAll, "compliance")
	measure("a preview's summary", "≤ 5", run.repeats, fmt.Sprintf(`is missing on \d+ of %d machines`, run.agents), "patches", "approve", "2026-12", "--security", "--dry-run", "--rehearse-within", "0s")
	timer := m.DelegatePatchSets("timer", "*-daily")
	require.NoError(t, os.WriteFile(m.Path("daily.yaml"), []byte(patchPolicy), 0o600))
	measure("a policy's run", "", 1, "created its rollout", "patches", "run", "--file", m.Path("daily.yaml"), "--keys", timer)
	measure("status", "≤ 1", run.repeats, fmt.Sprintf("%d of %[1]d online", run.agents), "status")
	measure("agents", "", run.repeats, "fleet-1 ", "agents")
	measure("compliance", "≤ 1", run.repeats, figuresOfAll, "compliance")
	measure("the report", "≤ 5", run.repeats, "wrote", "report", "--dir", m.Path("reports"))
	polls.add(f.until(time.Now()))
	polls.log(t, "meanwhile")
	require.Empty(t, polls.Errors)

	var figures api.Compliance
	m.RunJSON(&figures, "compliance")
	require.Greater(t, figures.Total.Fixed.Count, run.agents*run.monthly/5, "the history has the updates of the first month")
	return timings, polls
}

// scannedFleet starts a node and a fleet in sites of 20 machines, whose machines have gone through their months.
func scannedFleet(t *testing.T, run operatorRun) (*harness.Mesh, *fleet) {
	t.Helper()
	d := newDistribution(t, run.monthly)
	m := harness.NewMesh(t)
	m.CommandTime = 10 * time.Minute
	node := m.Found()
	busy := min(run.interval, 5*time.Second).String()
	m.Run("settings", "set", "poll.idle="+run.interval.String(), "poll.pending="+busy, "poll.installing="+busy,
		"poll.budget=5000", "enrol.budget=5000")
	for _, source := range d.sources {
		m.Run("mirror", "origins", "--allow", source.Host)
	}
	began := time.Now()
	f := startFleet(m, run.fleetRun, node, "--kinds", d.writeKinds(t), "--scan-every", "1h", "--site-size", "20", "--work", "0s")
	f.enrolled()
	f.line()
	t.Logf("%d machines have enrolled and scanned after %.0f s", run.agents, time.Since(began).Seconds())
	for range months - 1 {
		awaitHistory(m, f, run.agents, began)
		began = time.Now()
		var scan harness.Rollout
		m.RunJSON(&scan, "rollout", "create", "--kind", "scan", "--to", "all")
		m.Within(10*time.Minute, "all machines scan", func() bool {
			f.until(time.Now()) // the fleet waits if nobody reads its figures
			m.RunJSON(&scan, "rollout", "show", scan.ID)
			return scan.State == "done"
		})
		t.Logf("all have scanned again after %.0f s", time.Since(began).Seconds())
	}
	return m, f
}

// awaitHistory waits until the node has recorded a scan of each machine since a time. No command shows that, because
// their answers include the scans that are not recorded yet.
func awaitHistory(m *harness.Mesh, f *fleet, machines int, since time.Time) {
	m.T.Helper()
	store, err := observed.Open(m.T.Context(), m.Path("n1", "observed.db"), hclog.NewNullLogger())
	require.NoError(m.T, err)
	defer store.Close()
	m.Within(10*time.Minute, "the node records the scans", func() bool {
		f.until(time.Now())
		recorded := 0
		require.NoError(m.T, store.EachSince(m.T.Context(), "standing/", since, func(observed.Record) { recorded++ }))
		return recorded == machines
	})
	m.T.Logf("the scans are recorded after %.0f s", time.Since(since).Seconds())
}
