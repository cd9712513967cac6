//go:build linux

// Command swarmbench measures how close a swarm comes to the physical limit. It
// builds a network of namespaces with shaped links and runs the real swarm with
// one process per machine. It prints the makespan relative to the fluid bound of
// what the node may send, and to T_min, that of a node which sends all the time. Plain
// HTTP is for comparison. Other cases have sites: some machines behind one router and link.
//
// It must never be needed to run a mesh.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"redflag/api"
	"redflag/bench/row"
	"redflag/internal/testing/netlab"
	"redflag/p2p/plan"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "swarmbench:", err)
		os.Exit(1)
	}
}

// options selects the cases to measure.
type options struct {
	agents []int
	sizes  []int64 // bytes
	mixes  []string
	runs   int
	up     api.Rate
	copies float64
	rtt    time.Duration
	http   bool
	trace  bool
	dir    string
	sites  []sites
}

func run(ctx context.Context, args []string) error {
	if len(args) == 2 && args[0] == "member" {
		return member(ctx, args[1])
	}
	o, err := parse(args)
	if err != nil {
		return err
	}
	if err := o.measureSites(ctx); err != nil || len(o.mixes) == 0 {
		return err
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "way\tagents\tMiB\tlinks\trun\tT_min s\tbound s\tmakespan s\t/ T_min\t/ bound\tmedian agent\tnode/F\tnode wire/F\twaste %\tcpu %\tmax RSS MiB\tcomplete\t")
	for _, mix := range o.mixes {
		for _, n := range o.agents {
			for _, size := range o.sizes {
				if err := o.measure(ctx, w, mix, n, size); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func parse(args []string) (o options, err error) {
	f := flag.NewFlagSet("swarmbench", flag.ContinueOnError)
	agents := f.String("agents", "16", "numbers of agents, comma separated")
	sizes := f.String("mib", "64", "payload sizes in MiB")
	mixes := f.String("links", "even,mixed", "even: all agents alike; mixed: half of them with a quarter of the uplink")
	up := f.String("rate", "8mbit", "link of an agent, each way; the node has twice that. The cores must not be what is measured: see cpu %")
	f.IntVar(&o.runs, "runs", 3, "runs of each case; those of -sites run once")
	layouts := f.String("sites", "3x4,6x3,1x8", "sites of machines behind one router, as 3x4: 3 sites of 4 machines, "+
		"32 MiB, links of 8 Mbit/s down and 2 up. With -links or -agents only if it is given too, and without them by itself")
	f.Float64Var(&o.copies, "copies", plan.NodeCopies, "how often the node sends the payload at most; 0 is no limit")
	f.DurationVar(&o.rtt, "rtt", 0, "round trip between two machines")
	f.BoolVar(&o.http, "http", true, "also measure plain HTTP from one server")
	f.BoolVar(&o.trace, "trace", false, "print each second how far the uplinks are used")
	f.StringVar(&o.dir, "dir", "", "where to work; default a temporary directory")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	given := map[string]bool{}
	f.Visit(func(f *flag.Flag) { given[f.Name] = true })
	single := given["links"] || given["agents"]
	if given["sites"] || !single {
		if o.sites, err = parseSites(*layouts); err != nil {
			return o, err
		}
	}
	if given["sites"] && !single {
		return o, nil
	}
	o.mixes = strings.Split(*mixes, ",")
	if o.up, err = api.ParseRate(*up); err != nil {
		return o, err
	}
	for s := range strings.SplitSeq(*agents, ",") {
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 || n > 200 {
			return o, fmt.Errorf("%q is not a number of agents", s)
		}
		o.agents = append(o.agents, n)
	}
	for s := range strings.SplitSeq(*sizes, ",") {
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 {
			return o, fmt.Errorf("%q is not a size in MiB", s)
		}
		o.sizes = append(o.sizes, int64(n)<<20)
	}
	return o, nil
}

// links returns the link of the node and those of the agents.
func (o options) links(mix string, n int) (node netlab.Link, agents []netlab.Link, err error) {
	node = netlab.Link{Up: 2 * o.up, Down: 2 * o.up}
	for i := range n {
		l := netlab.Link{Up: o.up, Down: o.up}
		switch {
		case mix == "mixed" && i%2 == 1:
			l.Up /= 4
		case mix != "mixed" && mix != "even":
			return node, nil, fmt.Errorf("links %q: want even or mixed", mix)
		}
		agents = append(agents, l)
	}
	return node, agents, nil
}

// measure runs one case and prints a row for each run.
func (o options) measure(ctx context.Context, w *tabwriter.Writer, mix string, n int, size int64) error {
	runs, err := o.races(ctx, w, waySwarm, mix, n, size, o.runs)
	if err != nil {
		return err
	}
	slowest, copies, waste := 0.0, 0.0, 0.0
	for _, r := range runs {
		slowest, copies, waste = max(slowest, r.ofBound), max(copies, r.nodePayload), max(waste, r.waste)
	}
	limit, goal := "without a limit for the node", ""
	if o.copies > 0 {
		limit, goal = fmt.Sprintf("%.1f copies from the node", o.copies), fmt.Sprintf("≤ %.1f", o.copies)
	}
	err = errors.Join(
		row.Add(fmt.Sprintf(caseRow, n, size>>20, mix)+limit, slowest, "", "≤ 1.15"),
		row.Add("copies that the node sent", copies, "", goal),
		row.Add("received more than once", waste*100, "%", "≤ 1"),
	)
	if err != nil || !o.http {
		return err
	}
	// The result of a single server depends neither on the run nor on the size.
	runs, err = o.races(ctx, w, wayHTTP, mix, n, min(size, plainSize), 1)
	if err != nil {
		return err
	}
	return row.Add("one HTTP server instead: makespan / bound", runs[0].ofBound, "", "")
}

// caseRow begins the name of the row that make bench shows for a case. swarmsim reads it.
const caseRow = "makespan / bound, %d agents, %d MiB, %s links, "

// plainSize bounds the payload for plain HTTP, in bytes: it takes eight times as
// long as the swarm, and the ratio does not depend on the size.
const plainSize = 2 << 20

// races measures one case several times and prints a row for each.
func (o options) races(ctx context.Context, w *tabwriter.Writer, way, mix string, n int, size int64, runs int) (all []result, err error) {
	node, agents, err := o.links(mix, n)
	if err != nil {
		return nil, err
	}
	f, err := newField(o.dir, ground{node: node, agents: agents}, size, o.copies)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.close()) }()
	if err := f.delay(o.rtt); err != nil {
		return nil, err
	}
	if o.trace {
		f.trace = &trace{node: node, agents: agents}
	}
	for i := range runs {
		r, err := f.race(ctx, way)
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(w, "%s\t%d\t%d\t%s\t%d\t%.1f\t%.1f\t%.1f\t%.3f\t%.3f\t%.3f\t%.2f\t%.2f\t%.1f\t%.0f\t%d\t%d/%d\t\n",
			way, n, size>>20, mix, i+1, f.fastest.Seconds(), f.bound.Seconds(), r.makespan.Seconds(), float64(r.makespan)/float64(f.fastest), r.ofBound,
			float64(r.median)/float64(f.bound), r.nodePayload, r.nodeWire, r.waste*100, r.cpu*100, r.rss>>20, r.complete, n)
		_ = w.Flush()
		if r.complete < n {
			return nil, fmt.Errorf("%d of %d agents are complete", r.complete, n)
		}
		all = append(all, r)
	}
	return all, nil
}
