//go:build linux

package scale

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/bench/row"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// The values of REDFLAG_FLEET that select a measurement other than the rollout.
const (
	pollCost = "polls"
	herds    = "herds"
	thinLink = "snapshot"
	confined = "confined"
	operator = "operator"
	overview = "overview"
)

// fleetRun is how large a fleet is and what it does. REDFLAG_FLEET sets the
// number of agents for a measurement; the small run shows that the parts work.
type fleetRun struct {
	agents   int
	interval time.Duration // of idle polls
	steady   time.Duration // how long they are measured
}

func fleetSize(t *testing.T) fleetRun {
	t.Helper()
	s := os.Getenv("REDFLAG_FLEET")
	switch s {
	case pollCost, herds, thinLink, confined, operator:
		t.Skip("something else is measured")
	case "":
		return fleetRun{agents: tier.Size(0, 300, 1000), interval: 2 * time.Second, steady: 2 * time.Second}
	}
	n, err := strconv.Atoi(s)
	require.NoError(t, err)
	return fleetRun{agents: n, interval: time.Minute, steady: time.Minute}
}

// TestFleet: a node bears a fleet that polls over TLS sessions of its own, and
// a rollout to all of it completes.
func TestFleet(t *testing.T) {
	run := fleetSize(t)
	if os.Getenv("REDFLAG_FLEET") != "" { // a test alone leaves the system as it is
		hugePages(t)
	}
	m := harness.NewMesh(t)
	_, f := smallNode(m, run)
	enrolled := f.enrolled()
	t.Logf("%d agents enrolled in %.1f s", run.agents, enrolled)
	f.settle()
	idle := f.windows(run.steady)
	idle.log(t, "idle")
	harness.LeaveRow(t, "enrolments per second", float64(run.agents)/enrolled, "", "")
	harness.LeaveRow(t, "idle polls in a minute", float64(idle.Polls), "", "")
	require.NoError(t, row.Check("errors and refusals", float64(idle.failed()+idle.Paced), "", "0"))
	harness.LeaveRow(t, "polls that took over 250 ms", 100*float64(idle.Slow)/float64(idle.Polls), "%", "≤ 1")
	harness.LeaveRow(t, "poll, worst second, p99", idle.P99, "ms", "")
	harness.LeaveRow(t, "processor time of an idle poll", idle.NodeCPU, "µs", "")

	rolling := f.rollOut(m, run, "1.0.0")
	harness.LeaveRow(t, "rollout to all of them", rolling.Seconds, "s", "≤ 300")
	harness.LeaveRow(t, "errors during the rollout", float64(rolling.failed()), "", "0")
	harness.LeaveRow(t, "polls during the rollout that took over 250 ms", 100*float64(rolling.Slow)/float64(rolling.Polls), "%", "≤ 2")
	harness.LeaveRow(t, "slowest poll during the rollout", rolling.Max, "ms", "")
	harness.LeaveRow(t, "handshakes for a command", float64(rolling.Handshook)/float64(run.agents), "", "")
	harness.LeaveRow(t, "processor time of the rollout for each agent, with all polls", 1000*rolling.processorTime()/float64(run.agents), "ms", "")
	harness.LeaveRow(t, "node, most memory", float64(rolling.MaxRSS>>20), "MiB", "≤ 1,500")

	if os.Getenv("REDFLAG_FLEET_BUSY") != "" { // another rollout, beside a neighbour that takes a core
		m.Publish("2.0.0", harness.Random(2, 1<<10))
		loop := exec.CommandContext(t.Context(), "sh", "-c", "while :; do :; done")
		require.NoError(t, loop.Start())
		t.Cleanup(func() { _ = loop.Wait() })
		beside := f.rollOut(m, run, "2.0.0")
		t.Logf("beside a busy loop: %.0f s, %.2f %% over 250 ms, slowest %.0f ms", beside.Seconds, 100*float64(beside.Slow)/float64(beside.Polls), beside.Max)
	}
}

// smallNode starts a node with the settings that docs/operations/scaling.md gives for few cores, and its fleet.
func smallNode(m *harness.Mesh, run fleetRun) (*harness.Proc, *fleet) {
	m.T.Helper()
	m.Env = []string{"GOGC=400", "GOMEMLIMIT=1400MiB"}
	n1 := m.Found()
	busy := min(run.interval, 5*time.Second).String()
	m.Run("settings", "set", "poll.idle="+run.interval.String(), "poll.pending="+busy, "poll.installing="+busy,
		"poll.budget=5000", "poll.connections="+strconv.Itoa(max(run.agents/100, 1)), "enrol.budget=5000")
	m.Publish("1.0.0", harness.Random(1, 1<<10))
	return n1, startFleet(m, run, n1)
}

// rollOut installs a version on all agents, and returns the figures of that time. It logs those of every five seconds.
func (f *fleet) rollOut(m *harness.Mesh, run fleetRun, version string) (all fleetWindow) {
	f.t.Helper()
	var r harness.Rollout
	m.RunJSON(&r, harness.AllAtOnce("rollout", "create", "app", "--version", version, "--to", "all")...)
	var lately fleetWindow
	m.Within(20*time.Minute, "the rollout ends", func() bool {
		w := f.until(time.Now())
		all.add(w)
		m.RunJSON(&r, "rollout", "show", r.ID)
		if lately.add(w); lately.Seconds >= 5 {
			lately.log(f.t, fmt.Sprintf("%.0f s, %d done, waiting for %s", all.Seconds, r.Counts["succeeded"], r.Waiting))
			lately = fleetWindow{}
		}
		return r.State == "done"
	})
	all.log(f.t, "rollout")
	require.Equal(f.t, run.agents, r.Counts["succeeded"])
	require.Empty(f.t, all.Errors)
	return all
}

// TestPollCost measures what a poll costs a node, over a connection that is
// kept, and as a sealed poll.
func TestPollCost(t *testing.T) {
	if os.Getenv("REDFLAG_FLEET") != pollCost {
		t.Skip("make bench measures it")
	}
	run := fleetRun{agents: 10_000, interval: 6 * time.Second, steady: 20 * time.Second}
	for _, way := range []struct{ name, connections string }{
		{"connection kept", "1000000"},
		{"a connection for each poll", "0"},
	} {
		m := harness.NewMesh(t) // a node would count the agents of the first way towards its load
		n1 := m.Found()
		m.Run("settings", "set", "poll.idle="+run.interval.String(), "poll.budget=5000", "enrol.budget=5000", "poll.connections="+way.connections)
		f := startFleet(m, run, n1)
		f.enrolled()
		f.settle()
		w := f.windows(run.steady)
		w.log(t, way.name)
		require.Empty(t, w.Errors)
		require.Less(t, w.Handshook, w.Polls/100)
		harness.LeaveRow(t, "processor time of the node, "+way.name, w.NodeCPU, "µs", "")
		harness.LeaveRow(t, "agents per core at 60 s, "+way.name, time.Minute.Seconds()*1e6/w.NodeCPU, "", "")
		f.stop()
		n1.Stop()
	}
}

// hugePages has the kernel hand out memory in large pages for the time of a
// test, where it may be told: on virtual machines a fault of a small one is dear.
func hugePages(t *testing.T) {
	t.Helper()
	const file = "/sys/kernel/mm/transparent_hugepage/enabled"
	before, err := os.ReadFile(file)
	_, mode, _ := strings.Cut(string(before), "[")
	mode, _, marked := strings.Cut(mode, "]")
	if err == nil && marked {
		err = os.WriteFile(file, []byte("always"), 0)
	}
	if err != nil {
		t.Logf("large pages are as the system has them: %v", err)
		return
	}
	t.Cleanup(func() { require.NoError(t, os.WriteFile(file, []byte(mode), 0)) })
}

// fleet is the running process of the fleet.
type fleet struct {
	t       *testing.T
	process *os.Process
	out     *bufio.Scanner
	stop    func() // called when the fleet's time is up
}

// fleetWindow is what a fleet says about a stretch of time. See examples/fleet.
type fleetWindow struct {
	Seconds    float64        `json:"seconds"`
	Enrolled   int            `json:"enrolled"`
	Polls      int            `json:"polls"`
	Busiest    int            `json:"-"` // most polls in one line
	OldestPoll time.Time      `json:"oldest_poll"`
	P50        float64        `json:"p50_ms"`
	P99        float64        `json:"p99_ms"`
	Max        float64        `json:"max_ms"`
	Slow       int            `json:"over_250_ms"`
	Handshook  int            `json:"handshakes"`
	Resumed    int            `json:"resumed"`
	Paced      int            `json:"paced"`
	Lost       int            `json:"lost"`
	Errors     map[string]int `json:"errors"`
	NodeCPU    float64        `json:"node_cpu_us_per_poll"`
	NodeCores  float64        `json:"node_cores"`
	End        time.Time      `json:"end"`
	MaxRSS     int64          `json:"node_max_rss"`
}

func startFleet(m *harness.Mesh, run fleetRun, node *harness.Proc, extra ...string) *fleet {
	m.T.Helper()
	bin := harness.Build(m.T, "redflag/examples/fleet")
	token := m.Run("token", "create", "--seats", strconv.Itoa(run.agents), "--allow-label", "site", "--allow-label", "ring", "--allow-label", "role")
	cmd := harness.CommandOn(context.Background(), m.Operator, bin, append([]string{
		"--node", node.Runtime.Mesh, "--agents", strconv.Itoa(run.agents), "--enrol-rate", "3000",
		"--spread", run.interval.String(), "--for", "0", "--workers", "1024", "--every", "1s", "--json", "--pid", strconv.Itoa(node.Cmd.Process.Pid),
	}, extra...)...)
	// The processor is for the node beside it. With more, the fleet would take
	// pages that it never used before all through the run.
	cmd.Env = append(os.Environ(), "REDFLAG_TOKEN="+token, "GOGC=800", "GOMEMLIMIT=off")
	if run.agents >= 100_000 { // each of its own collections counts as a second of slow polls
		cmd.Env = append(cmd.Env, "GOGC=off", "GOMEMLIMIT=12GiB")
	}
	cmd.Stderr = os.Stderr
	pipe, err := cmd.StdoutPipe()
	require.NoError(m.T, err)
	require.NoError(m.T, cmd.Start())
	stop := sync.OnceFunc(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		_, _ = io.Copy(io.Discard, pipe)
		require.NoError(m.T, cmd.Wait())
	})
	m.T.Cleanup(stop)
	return &fleet{m.T, cmd.Process, bufio.NewScanner(pipe), stop}
}

// enrolled waits until all agents are members, and returns how many seconds
// that took.
func (f *fleet) enrolled() float64 {
	f.t.Helper()
	w := f.line()
	for ; w.Enrolled == 0; w = f.line() {
	}
	return w.Seconds
}

// settle waits until each agent has polled twice. The first poll fetches settings and trust, and the second
// confirms them, which a fleet that runs does not.
func (f *fleet) settle() {
	f.t.Helper()
	first := f.allPoll(f.line().End)
	first.log(f.t, "first round")
	second := f.allPoll(first.End)
	second.log(f.t, "second round")
}

// line waits for the next figures.
func (f *fleet) line() (w fleetWindow) {
	f.t.Helper()
	for w.Seconds == 0 { // until then it counts enrolments
		require.True(f.t, f.out.Scan(), "the fleet has ended")
		require.NoError(f.t, json.Unmarshal(f.out.Bytes(), &w))
	}
	return w
}

// windows adds up the figures of a stretch of time, at least one line.
func (f *fleet) windows(span time.Duration) (all fleetWindow) {
	f.t.Helper()
	for all.add(f.line()); all.Seconds < span.Seconds(); {
		all.add(f.line())
	}
	return all
}

// until adds up the figures until end, reading at least one line.
func (f *fleet) until(end time.Time) (all fleetWindow) {
	f.t.Helper()
	for all.End.Before(end) {
		all.add(f.line())
	}
	return all
}

// add joins two stretches; of their quantiles the worse one counts.
func (w *fleetWindow) add(o fleetWindow) {
	if w.Errors == nil {
		w.Errors = map[string]int{}
	}
	for k, n := range o.Errors {
		w.Errors[k] += n
	}
	polls := float64(max(1, w.Polls+o.Polls))
	w.NodeCPU = (w.NodeCPU*float64(w.Polls) + o.NodeCPU*float64(o.Polls)) / polls
	span := w.Seconds + o.Seconds
	w.NodeCores = (w.NodeCores*w.Seconds + o.NodeCores*o.Seconds) / span
	w.Seconds, w.Polls = span, w.Polls+o.Polls
	w.Handshook, w.Resumed = w.Handshook+o.Handshook, w.Resumed+o.Resumed
	w.Paced, w.Lost = w.Paced+o.Paced, w.Lost+o.Lost
	w.P50, w.P99, w.Max = max(w.P50, o.P50), max(w.P99, o.P99), max(w.Max, o.Max)
	w.Slow += o.Slow
	w.Busiest, w.OldestPoll, w.End = max(w.Busiest, o.Polls), o.OldestPoll, o.End
	w.MaxRSS = max(w.MaxRSS, o.MaxRSS)
}

// processorTime returns that of the node, in seconds.
func (w *fleetWindow) processorTime() float64 { return w.NodeCores * w.Seconds }

// failed returns the number of polls that ended with an error.
func (w *fleetWindow) failed() (polls int) {
	for _, n := range w.Errors {
		polls += n
	}
	return polls
}

func (w *fleetWindow) log(t *testing.T, what string) {
	t.Helper()
	t.Logf("%s: %d polls in %.0f s, worst second p50 %.1f ms, p99 %.1f ms, max %.0f ms; %d over 250 ms; %d handshakes, %d resumed; %d paced; errors %v; node %.0f µs a poll, %.2f cores, %d MiB at most",
		what, w.Polls, w.Seconds, w.P50, w.P99, w.Max, w.Slow, w.Handshook, w.Resumed, w.Paced, w.Errors, w.NodeCPU, w.NodeCores, w.MaxRSS>>20)
}
