// Command fleet runs many light agents in one process, to test how many agents a
// cluster can handle. Each agent has its own key, certificate and TLS session. It
// enrols, polls at the interval that the node sets, receives commands, and reports
// each exactly once. It installs nothing and stores nothing on disk. SIGHUP restarts
// all agents at once, as after a power cut.
//
//	redflag token create --seats 10000
//	go run ./examples/fleet --node node1:7420 --token rf1.… --agents 10000 --for 5m
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		if !errors.Is(err, flag.ErrHelp) {
			fmt.Fprintln(os.Stderr, "fleet:", err)
		}
		os.Exit(1)
	}
}

// profile has the size of the fleet and its behaviour.
type profile struct {
	node, token string
	agents      int
	packages    int // installed packages per agent
	siteSize    int // agents per site
	prefix      string
	region      string
	workers     int
	rate        int // enrolments per second
	total       time.Duration
	spread      time.Duration
	window      time.Duration
	pid         int
	json        bool

	kinds     string // path of a file with a list of machineKind
	scanEvery time.Duration

	keepAlive, resume bool
	loopback          bool // the node is on this machine

	work          time.Duration // duration of a command
	fail, lose    float64       // percent
	latency       time.Duration
	outageAfter   time.Duration
	outageFor     time.Duration
	outageStarted time.Time

	believed believed
}

func (p *profile) parse(args []string) error {
	f := flag.NewFlagSet("fleet", flag.ContinueOnError)
	f.StringVar(&p.node, "node", "", "mesh address of the node that all agents poll")
	f.StringVar(&p.token, "token", os.Getenv("REDFLAG_TOKEN"), "enrolment token with one use for each agent")
	f.IntVar(&p.agents, "agents", 1000, "number of agents")
	f.IntVar(&p.packages, "packages", 0, "number of installed packages that each agent reports after its enrolment")
	f.StringVar(&p.kinds, "kinds", "", "JSON file with the labels, packages and scans of each kind of machine; see scans.go")
	f.DurationVar(&p.scanEvery, "scan-every", 24*time.Hour, "interval between the scheduled scans of an agent, with --kinds")
	f.IntVar(&p.siteSize, "site-size", 0, "number of agents that share a label site and a router; 0 for neither")
	f.StringVar(&p.prefix, "prefix", "fleet", "prefix of the agent IDs: PREFIX-1, PREFIX-2, …")
	f.StringVar(&p.region, "region", "eu", "region of the agents")
	f.IntVar(&p.workers, "workers", 256, "number of concurrent requests")
	f.IntVar(&p.rate, "enrol-rate", 150, "enrolments per second; the node's setting enrol.budget must allow it")
	f.DurationVar(&p.total, "for", time.Minute, "duration of the test after the enrolment; 0 runs until interrupted")
	f.DurationVar(&p.spread, "spread", time.Minute, "time over which the first polls are spread; use the poll interval")
	f.DurationVar(&p.window, "every", 10*time.Second, "interval between lines of figures")
	f.IntVar(&p.pid, "pid", 0, "process ID of a node on this machine, to print its processor time and memory")
	f.BoolVar(&p.json, "json", false, "print a JSON object per line")
	f.BoolVar(&p.keepAlive, "keep-alive", true, "keep connections from poll to poll, unless the node closes them")
	f.BoolVar(&p.resume, "resume", true, "resume TLS sessions")
	f.DurationVar(&p.work, "work", 2*time.Second, "duration of a command")
	f.Float64Var(&p.fail, "fail", 0, "percent of commands that fail")
	f.Float64Var(&p.lose, "lose", 0, "percent of answers that are lost")
	f.DurationVar(&p.latency, "latency", 0, "delay of each request")
	f.DurationVar(&p.outageAfter, "outage-after", 0, "time after the enrolment at which the connection to the node fails")
	f.DurationVar(&p.outageFor, "outage-for", 0, "duration of that failure")
	f.Usage = func() {
		fmt.Fprintln(f.Output(), "Usage: fleet --node HOST:PORT --token rf1.… [flags]")
		f.PrintDefaults()
	}
	if err := f.Parse(args); err != nil {
		return err
	}
	if p.node == "" || p.token == "" || p.agents < 1 || p.workers < 1 || p.rate < 1 || p.window <= 0 || p.spread <= 0 || p.scanEvery <= 0 {
		return errors.New("--node, --token and positive numbers are required; see --help")
	}
	p.loopback = loopback(p.node)
	return nil
}

func run(ctx context.Context, args []string) error {
	p := &profile{}
	if err := p.parse(args); err != nil {
		return err
	}
	fl, err := newFleet(p)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := fl.enrol(ctx); err != nil {
		return err
	}
	p.print(map[string]any{"enrolled": p.agents, "seconds": time.Since(began).Seconds()},
		fmt.Sprintf("%d agents enrolled in %s", p.agents, time.Since(began).Round(time.Millisecond)))
	fl.meet(ctx)
	return fl.poll(ctx)
}

// print writes one line of figures, as text or JSON.
func (p *profile) print(value any, text string) {
	if !p.json {
		fmt.Println(text)
		return
	}
	_ = json.NewEncoder(os.Stdout).Encode(value)
}
