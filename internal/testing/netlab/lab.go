//go:build linux

package netlab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"

	"redflag/api"
)

// ErrUnavailable means that this machine cannot run a Lab.
var ErrUnavailable = errors.New("network namespaces need root and the ip and tc commands")

// maxNumber is the highest number that a part of an address may have.
const maxNumber = 254

// outerBits is the prefix length of the network outside of routers.
const outerBits = 16

// Link is the rate of a cable in each direction, seen from its host or lower
// switch. Rates count whole Ethernet frames.
type Link struct{ Up, Down api.Rate }

// Lab is one network. Its methods must be called from one goroutine.
type Lab struct {
	name  string // of the namespace that holds the switches
	hosts []*Host
	ports int
	sites int
	wires []*Wire
}

// made numbers the labs of this process.
var made atomic.Int32

// New returns an empty network. The caller must close it.
func New() (*Lab, error) {
	for _, tool := range []string{"ip", "tc"} {
		if _, err := exec.LookPath(tool); err != nil || os.Geteuid() != 0 {
			return nil, ErrUnavailable
		}
	}
	l := &Lab{name: fmt.Sprintf("rf%d-%d", os.Getpid(), made.Add(1))}
	if err := run("ip", "netns", "add", l.name); err != nil {
		return nil, errors.Join(ErrUnavailable, err)
	}
	return l, nil
}

// Close removes the network. Processes in it lose their links. It also returns an error unless DialsToSites is empty.
func (l *Lab) Close() error {
	errs := []error{l.checkDials()}
	for _, w := range l.wires {
		errs = append(errs, w.close())
	}
	for _, h := range l.hosts {
		errs = append(errs, run("ip", "netns", "del", h.NS))
	}
	return errors.Join(append(errs, run("ip", "netns", "del", l.name))...)
}

// Switch connects hosts and other switches.
type Switch struct {
	lab    *Lab
	ns     string // the namespace that holds the switch
	name   string
	site   int // third octet of its hosts' addresses; 0 for the first switch
	hosts  int
	router *Host // nil unless the switch belongs to a router
}

// Switch adds a switch. If parent is not nil, a cable with the rates of link connects the
// two, and the hosts of the switch are one site: their addresses are in one /24 network.
// Without a parent it stands for the internet, and each of its hosts is a site of its own.
func (l *Lab) Switch(parent *Switch, link Link) (*Switch, error) {
	l.ports++
	s := &Switch{lab: l, ns: l.name, name: fmt.Sprintf("br%d", l.ports)}
	steps := [][]string{
		{"link", "add", s.name, "type", "bridge"},
		{"link", "set", s.name, "up"},
	}
	up, down := s.name+"u", s.name+"d"
	if parent != nil {
		l.sites++
		s.site = l.sites
		steps = append(steps,
			[]string{"link", "add", up, "type", "veth", "peer", "name", down},
			[]string{"link", "set", up, "master", s.name, "up"},
			[]string{"link", "set", down, "master", parent.name, "up"})
	}
	for _, step := range steps {
		if err := run("ip", append([]string{"-n", l.name}, step...)...); err != nil {
			return nil, err
		}
	}
	if parent == nil {
		return s, nil
	}
	return s, errors.Join(shape(l.name, up, link.Up), shape(l.name, down, link.Down))
}

// Host is a machine: a namespace with the interface eth0.
type Host struct {
	NS     string // of the namespace
	IP     string
	lab    *Lab
	portNS string // the namespace that holds the switch
	port   string // the other end of the host's cable, in portNS
	master string // the switch

	isRouter  bool
	nodePorts []uint16 // the mesh ports of the nodes that run on it
}

// Host adds a machine to s.
func (s *Switch) Host(link Link) (*Host, error) {
	l := s.lab
	n, site, inSite := len(l.hosts)+1, s.site, 1
	if s.router != nil {
		return s.hostBehindRouter(n, link)
	}
	if site == 0 {
		l.sites++
		site = l.sites
	} else {
		s.hosts++
		inSite = s.hosts
	}
	if site > maxNumber || inSite > maxNumber {
		return nil, fmt.Errorf("a lab has at most %d sites with as many hosts", maxNumber)
	}
	return s.connect(n, fmt.Sprintf("10.77.%d.%d", site, inSite), outerBits, link)
}

// connect adds host number n with the address ip, in a network whose prefix length is bits.
func (s *Switch) connect(n int, ip string, bits int, link Link) (*Host, error) {
	l := s.lab
	h := &Host{
		NS: fmt.Sprintf("%s-h%d", l.name, n), IP: ip,
		lab: l, portNS: s.ns, port: fmt.Sprintf("p%d", n), master: s.name,
	}
	if err := run("ip", "netns", "add", h.NS); err != nil {
		return nil, err
	}
	l.hosts = append(l.hosts, h)
	for _, step := range [][]string{
		{"-n", h.portNS, "link", "add", h.port, "type", "veth", "peer", "name", "eth0", "netns", h.NS},
		{"-n", h.portNS, "link", "set", h.port, "master", s.name, "up"},
		{"-n", h.NS, "link", "set", "lo", "up"},
		{"-n", h.NS, "addr", "add", fmt.Sprintf("%s/%d", ip, bits), "dev", "eth0"},
		{"-n", h.NS, "link", "set", "eth0", "up"},
	} {
		if err := run("ip", step...); err != nil {
			return nil, err
		}
	}
	return h, h.Shape(link)
}

// Shape changes the rates of the host's cable.
func (h *Host) Shape(link Link) error {
	return errors.Join(shape(h.NS, "eth0", link.Up), shape(h.portNS, h.port, link.Down))
}

// Cut disconnects the host from the switch, or connects it again.
func (h *Host) Cut(cut bool) error { return plug(h.portNS, h.port, !cut) }

// Cut disconnects the switch from its parent, or connects it again.
func (s *Switch) Cut(cut bool) error {
	if s.router != nil {
		return s.router.Cut(cut)
	}
	return plug(s.ns, s.name+"u", !cut)
}

func plug(ns, port string, in bool) error {
	state := "down"
	if in {
		state = "up"
	}
	return run("ip", "-n", ns, "link", "set", port, state)
}

// shape limits the rate at which an interface sends. The bucket is small, and the
// queue holds 50 ms of traffic, like that of a home router.
func shape(ns, dev string, r api.Rate) error {
	if r == api.Unlimited {
		return nil
	}
	burst := max(16<<10, min(bucketSize, int64(r.BytesPerSecond()*bucketTime.Seconds())), int64(r)/8/timerRate)
	return run("tc", "-n", ns, "qdisc", "replace", "dev", dev, "root",
		"tbf", "rate", fmt.Sprintf("%dbit", int64(r)), "burst", fmt.Sprint(burst), "latency", "50ms")
}

// The bucket has the size of the largest packet that a sender gives to its
// network card (64 KiB), if the link carries that within bucketTime. The kernel
// splits larger packets and wakes up to send each part.
const (
	bucketSize = 64 << 10 // bytes
	bucketTime = 50 * time.Millisecond
)

// timerRate is how often a second a slow kernel checks its queues. A bucket that
// becomes empty in between never reaches its rate.
const timerRate = 250

func run(name string, args ...string) error {
	out, err := exec.Command(name, args...).CombinedOutput() //nolint:noctx // these end at once
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
