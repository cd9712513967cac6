//go:build linux

package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"time"

	"redflag/internal/testing/netlab"
	"redflag/p2p/infodict"
	"redflag/trust/pki"
)

// The ways to distribute the payload.
const (
	waySwarm = "swarm"
	wayHTTP  = "http"
)

// raceTimeout ends a race in which an agent does not finish.
const raceTimeout = 30 * time.Minute

// field is a network with a payload for all its agents.
type field struct {
	dir     string
	lab     *netlab.Lab
	node    *netlab.Host
	agents  []*netlab.Host
	sites   []*netlab.Switch // routers with agents behind them; none if each agent has its own link
	ca      *pki.Authority
	payload string
	sum     [sha256.Size]byte
	torrent infodict.Torrent
	copies  float64       // that the node sends at most; 0 is no limit
	bound   time.Duration // the shortest time in which all can have the payload
	fastest time.Duration // the same if the node sends all the time
	races   int
	trace   *trace // nil without -trace
}

// ground describes the network of a race.
type ground struct {
	node   netlab.Link
	agents []netlab.Link // each with a link of its own
	sites  sites         // more agents, behind routers
}

func newField(dir string, g ground, size int64, copies float64) (*field, error) {
	f := &field{copies: copies}
	if g.sites.count > 0 {
		f.bound = g.sites.bound(size)
		f.fastest = f.bound
	} else {
		f.bound, f.fastest = bound(g.node, g.agents, size, copies), bound(g.node, g.agents, size, 0)
	}
	if err := f.build(dir, g, size); err != nil {
		return nil, errors.Join(err, f.close())
	}
	return f, nil
}

func (f *field) build(dir string, g ground, size int64) (err error) {
	if f.dir, err = os.MkdirTemp(dir, "swarmbench-*"); err != nil {
		return err
	}
	if f.ca, err = pki.NewAuthority("bench", time.Now()); err != nil {
		return err
	}
	if err := f.write(size); err != nil {
		return err
	}
	if f.lab, err = netlab.New(); err != nil {
		return err
	}
	hub, err := f.lab.Switch(nil, netlab.Link{})
	if err != nil {
		return err
	}
	if f.node, err = hub.Host(g.node); err != nil {
		return err
	}
	if err := f.node.RunsNode(0); err != nil { // no other node connects to it
		return err
	}
	for _, link := range g.agents {
		h, err := hub.Host(link)
		if err != nil {
			return err
		}
		f.agents = append(f.agents, h)
	}
	for range g.sites.count {
		site, err := hub.Router(g.sites.link)
		if err != nil {
			return err
		}
		f.sites = append(f.sites, site)
		for range g.sites.machines {
			h, err := site.Host(netlab.Link{})
			if err != nil {
				return err
			}
			f.agents = append(f.agents, h)
		}
	}
	return nil
}

// delay makes every round trip between two machines last rtt.
func (f *field) delay(rtt time.Duration) error {
	if rtt == 0 {
		return nil
	}
	for _, h := range append(slices.Clone(f.agents), f.node) {
		if _, err := h.Impair(netlab.Quality{Delay: rtt / 4}); err != nil { // there and back, at both ends
			return err
		}
	}
	return nil
}

// write creates a payload of random bytes.
func (f *field) write(size int64) error {
	f.payload = filepath.Join(f.dir, "payload")
	out, err := os.Create(f.payload)
	if err != nil {
		return err
	}
	defer out.Close()
	sum := sha256.New()
	if _, err := io.CopyN(io.MultiWriter(out, sum), rand.Reader, size); err != nil {
		return err
	}
	f.sum = [sha256.Size]byte(sum.Sum(nil))
	if _, err := out.Seek(0, io.SeekStart); err != nil {
		return err
	}
	f.torrent, err = infodict.Make(out, size)
	return err
}

func (f *field) close() error {
	var err error
	if f.lab != nil {
		err = f.lab.Close()
	}
	return errors.Join(err, os.RemoveAll(f.dir))
}

// result is the result of one race.
type result struct {
	makespan, median      time.Duration
	ofBound               float64 // makespan, divided by the bound
	nodePayload, nodeWire float64 // bytes sent by the node, divided by the payload
	waste                 float64 // bytes that arrived more than once, divided by the payload bytes of all agents
	cpu                   float64 // share of all CPUs that the machines used
	rss                   int64   // of the largest agent, bytes
	complete              int     // agents with the correct payload
	down, up              float64 // the most bytes that crossed any site's link, divided by the payload size
}

// race distributes the payload to all agents once.
func (f *field) race(ctx context.Context, way string) (result, error) {
	f.races++
	ctx, cancel := context.WithTimeout(ctx, raceTimeout)
	defer cancel()
	dir := filepath.Join(f.dir, fmt.Sprintf("race%d", f.races))
	defer os.RemoveAll(dir) //nolint:errcheck // the whole directory goes at the end
	node, err := f.start(ctx, f.node, dir, "node", way)
	if err != nil {
		return result{}, err
	}
	defer node.kill()
	var agents []*process
	for i, h := range f.agents {
		a, err := f.start(ctx, h, dir, fmt.Sprintf("agent-%d", i+1), way)
		if err != nil {
			return result{}, err
		}
		defer a.kill()
		agents = append(agents, a)
	}
	return f.finish(node, agents)
}

func (f *field) finish(node *process, agents []*process) (r result, err error) {
	_, before, err := f.node.Counters()
	if err != nil {
		return r, err
	}
	links, err := f.traffic()
	if err != nil {
		return r, err
	}
	cpu, err := cpuOf(append(slices.Clone(agents), node))
	if err != nil {
		return r, err
	}
	start := time.Now()
	for _, a := range agents {
		if err := a.tell("go"); err != nil {
			return r, err
		}
	}
	done := make(chan struct{})
	defer close(done)
	if f.trace != nil {
		go f.trace.run(f, done)
	}
	times := make([]time.Duration, 0, len(agents))
	var wasted int64
	for _, a := range agents {
		m, err := a.hear("done")
		if err != nil {
			return r, err
		}
		times = append(times, m.At.Sub(start))
		if f.trace != nil {
			fmt.Fprintf(os.Stderr, "%s is complete after %.1f s\n", a.spec.ID, m.At.Sub(start).Seconds())
		}
		wasted += m.Stats.Wasted + m.Stats.Corrupt
	}
	_, after, err := f.node.Counters()
	if err != nil {
		return r, err
	}
	crossed, err := f.traffic()
	if err != nil {
		return r, err
	}
	spent, err := cpuOf(append(slices.Clone(agents), node))
	if err != nil {
		return r, err
	}
	if err := node.tell("report"); err != nil {
		return r, err
	}
	m, err := node.hear("report")
	if err != nil {
		return r, err
	}
	slices.Sort(times)
	size := float64(f.torrent.Length)
	r = result{
		makespan: times[len(times)-1], median: times[len(times)/2],
		nodePayload: float64(m.Stats.ToPeers) / size, nodeWire: float64(after-before) / size,
		waste: float64(wasted) / size / float64(len(agents)),
	}
	r.ofBound = float64(r.makespan) / float64(f.bound)
	r.cpu = (spent - cpu).Seconds() / r.makespan.Seconds() / float64(runtime.NumCPU())
	for i, now := range crossed {
		r.down = max(r.down, float64(now.down-links[i].down)/size)
		r.up = max(r.up, float64(now.up-links[i].up)/size)
	}
	for _, a := range agents {
		if f.holds(a) {
			r.complete++
		}
		r.rss = max(r.rss, a.peak())
	}
	return r, nil
}

// holds reports whether the payload of an agent is correct.
func (f *field) holds(a *process) bool {
	in, err := os.Open(a.spec.data())
	if err != nil {
		return false
	}
	defer in.Close()
	sum := sha256.New()
	_, err = io.Copy(sum, in)
	return err == nil && bytes.Equal(sum.Sum(nil), f.sum[:])
}

// start starts one machine and waits until it is ready.
func (f *field) start(ctx context.Context, h *netlab.Host, dir, id, way string) (*process, error) {
	s := spec{
		ID: id, Way: way, Dir: filepath.Join(dir, id), Host: h.IP, Node: f.node.IP,
		Torrent: f.torrent, Payload: f.payload, Copies: f.copies,
	}
	role := pki.RoleAgent
	if h == f.node {
		role = pki.RoleNode
	}
	if err := f.enrol(s.Dir, pki.Identity{ClusterID: "bench", Role: role, ID: id, Region: region}); err != nil {
		return nil, err
	}
	b, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(s.Dir, "spec.json")
	if err := os.WriteFile(path, b, 0o600); err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := h.Command(ctx, self, "member", path)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return launch(cmd, s)
}

func (f *field) enrol(dir string, id pki.Identity) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	key, err := pki.LoadOrCreateKey(filepath.Join(dir, pki.KeyFile))
	if err != nil {
		return err
	}
	csr, err := pki.NewCSR(key)
	if err != nil {
		return err
	}
	cert, err := f.ca.Sign(csr, id, 24*time.Hour, time.Now())
	if err != nil {
		return err
	}
	return pki.SaveCredentials(dir, cert, f.ca.CertificatePEM())
}
