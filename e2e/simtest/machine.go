package simtest

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent"
	"redflag/agent/host/contact"
	"redflag/agent/host/holds"
	"redflag/agent/host/system"
	"redflag/agent/packages"
	"redflag/api"
	"redflag/internal/testing/memnet"
	"redflag/publish"
)

// Machine is a machine with a real agent. Only the goroutine of the test may call its methods.
type Machine struct {
	Name, Site string
	Host       *memnet.Host
	// Config is that of its agent. Without Sockets and Machine, the agent gets those of the simulation.
	Config agent.Config

	fleet *Fleet
	ip    string
	root  string // the system's files in this boot
	// power has an element while somebody switches the machine. A mutex would stop the simulated clock.
	power chan struct{}
	boot  *boot // nil while the machine is off

	record Record
}

// boot is a machine from one start to its end.
type boot struct {
	*Machine
	dead chan struct{} // closed when the power is cut: whatever the agent does afterwards has no effect
	stop func()
}

// NewMachine adds a machine that is not set up yet.
func (f *Fleet) NewMachine(name, site string) *Machine {
	const perNetwork = 250
	ip := fmt.Sprintf("127.%d.1.%d", 72+len(f.Machines)/perNetwork, 1+len(f.Machines)%perNetwork)
	m := &Machine{Name: name, Site: site, Host: f.Net.Host(ip), fleet: f, ip: ip, power: make(chan struct{}, 1)}
	m.record = Record{Name: name, Received: map[time.Time]int64{}}
	home := f.nodeOf(site).Config
	m.Config = agent.Config{
		ID: name, Region: home.Region, Nodes: []string{home.MeshListen}, SwarmAddr: ip + ":0", DataDir: f.T.TempDir(), Logger: logger(name),
		AllowReboot: true, RebootCommand: []string{rebootProgram}, BootIDFile: filepath.Join(f.T.TempDir(), "boot_id"), Route: m.route,
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.Machines = append(f.Machines, m)
	return m
}

// Machine returns the machine with a name, or nil.
func (f *Fleet) Machine(name string) *Machine {
	if i := slices.IndexFunc(f.Machines, func(m *Machine) bool { return m.Name == name }); i >= 0 {
		return f.Machines[i]
	}
	return nil
}

// SetUp gives the machine a new system, and enrols it with its site and further labels. If it had an agent, an
// operator revokes that first.
func (m *Machine) SetUp(labels map[string]string) {
	m.fleet.T.Helper()
	m.BeginSetUp(labels)
	time.Sleep(5 * time.Second)
}

// BeginSetUp is SetUp without the wait for the enrolment.
func (m *Machine) BeginSetUp(labels map[string]string) {
	f := m.fleet
	f.T.Helper()
	if m.Config.Token != "" {
		m.Off()
		f.Node.Do(http.MethodPost, "/v1/agents/"+m.Name+"/revoke", struct{}{}, nil)
		require.NoError(f.T, os.RemoveAll(m.Config.DataDir))
	}
	request := api.CreateTokenRequest{
		Kind: api.TokenAgent, Seats: 1, TTL: api.Duration(time.Hour), Labels: map[string]string{"site": m.Site}, AllowLabels: slices.Collect(maps.Keys(labels)),
	}
	token, _, err := publish.Token(f.T.Context(), f.Node.Operator, request, f.Publisher.Dir)
	require.NoError(f.T, err)
	m.Config.Token, m.Config.Labels = token, labels
	m.note(func(r *Record) {
		r.Set, r.Running, r.Packages, r.Pinned = append(r.Set, time.Now()), map[string]string{}, f.baseSystem(), nil
		r.OS, r.Source = Bookworm, Bookworm
		r.Held.Set(false)
	})
	m.Cut(false)
	m.On()
}

// On switches the machine on, if it is off.
func (m *Machine) On() {
	m.power <- struct{}{}
	defer func() { <-m.power }()
	if m.boot == nil {
		m.start()
	}
}

func (m *Machine) start() {
	require.NoError(m.fleet.T, os.WriteFile(m.Config.BootIDFile, fmt.Append(nil, len(m.Record().Starts)), 0o600))
	b, cfg := &boot{Machine: m, dead: make(chan struct{})}, m.Config
	cfg.Programs = b.run
	if cfg.Sockets == nil {
		cfg.Sockets = port{m.Host, m}
	}
	if cfg.Machine == nil {
		m.root = m.newRoot()
		cfg.Machine = packages.With(&system.System{Root: m.root, Metered: new(false)}, newManager(b))
	}
	running, err := agent.New(cfg)
	require.NoError(m.fleet.T, err)
	m.note(func(r *Record) {
		r.Starts = append(r.Starts, time.Now())
		r.Off.Set(false)
		r.Crashed = ""
		m.Host.Cut(r.Cut.Has(time.Now()))
	})
	b.stop, m.boot = background(m.fleet.T, running.Run), b
}

// Off cuts the power, if the machine is on. The disk stays as it is at that moment.
func (m *Machine) Off() {
	m.power <- struct{}{}
	defer func() { <-m.power }()
	if m.boot != nil {
		m.cutPower()
	}
}

// reboot restarts the machine, unless its power is cut first.
func (b *boot) reboot() {
	b.power <- struct{}{}
	defer func() { <-b.power }()
	if b.boot != b {
		return
	}
	b.Machine.note(func(r *Record) { r.Reboots = append(r.Reboots, time.Now()) })
	b.cutPower()
	time.Sleep(b.fleet.BootTime)
	b.start()
}

func (m *Machine) cutPower() {
	time.Sleep(time.Nanosecond) // time passes only when all goroutines wait, so no file is being written
	dir, t := m.Config.DataDir, m.fleet.T
	if err := copyTree(dir, dir+".cut"); err != nil {
		t.Error(err)
	}
	m.note(func(r *Record) { r.Off.Set(true) })
	m.end()
	if err := replaceTree(dir, dir+".cut"); err != nil {
		t.Error(err)
	}
}

// shutDown ends the simulation of the machine.
func (m *Machine) shutDown() {
	m.power <- struct{}{}
	defer func() { <-m.power }()
	if m.boot != nil {
		m.end()
	}
}

func (m *Machine) end() {
	m.Host.Cut(true)
	close(m.boot.dead)
	m.boot.stop()
	m.boot = nil
}

// Cut cuts the machine's link beyond its gateway, or restores all of it.
func (m *Machine) Cut(cut bool) {
	m.note(func(r *Record) {
		r.Unplugged = false
		m.setLink(r, cut || r.Isolated)
	})
}

// Unplug cuts the link so that the machine sees it, as it does with a modem of its own.
func (m *Machine) Unplug() {
	m.note(func(r *Record) {
		r.Unplugged = true
		m.setLink(r, true)
	})
}

// isolate is what a release does that breaks the machine's network, or its rollback.
func (m *Machine) isolate(r *Record, isolated bool) {
	if r.Isolated != isolated {
		r.Isolated = isolated
		m.setLink(r, isolated || r.Unplugged)
	}
}

func (m *Machine) setLink(r *Record, cut bool) {
	r.Cut.Set(cut)
	m.Host.Cut(cut || r.Off.Has(time.Now()))
}

func (m *Machine) route(context.Context, netip.AddrPort) contact.Route {
	if r := m.Record(); r.Unplugged || r.Isolated {
		return contact.Route{}
	}
	return contact.Route{Device: "eth0", Open: true, Gateway: true}
}

// Hold does what redflag agent hold does on the machine.
func (m *Machine) Hold(d time.Duration) error {
	m.power <- struct{}{}
	defer func() { <-m.power }()
	err := holds.Of(m.Config.DataDir).Hold(d, "stocktaking")
	if err == nil {
		m.note(func(r *Record) { r.Held.lastUntil(time.Now().Add(d)) })
	}
	return err
}

// Lock lets another program hold the lock of the package manager.
func (m *Machine) Lock(d time.Duration) {
	m.note(func(r *Record) { r.Locked.lastUntil(time.Now().Add(d)) })
}

// WriteFile gives the machine's system a file until its next boot.
func (m *Machine) WriteFile(path, text string) {
	path = filepath.Join(m.root, path)
	require.NoError(m.fleet.T, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(m.fleet.T, os.WriteFile(path, []byte(text), 0o600))
}

// Crash stops the service of a package until it is started again, for a reason that no update has caused.
func (m *Machine) Crash(name string) {
	m.note(func(r *Record) { r.Crashed, r.Crashes = name, append(slices.Clip(r.Crashes), time.Now()) })
}

// Pin keeps a package at its version.
func (m *Machine) Pin(name string) {
	m.note(func(r *Record) { r.Pinned = append(slices.Clip(r.Pinned), name) })
}

// sleep waits for d, and returns an error if the power is cut meanwhile.
func (b *boot) sleep(d time.Duration) error {
	select {
	case <-b.dead:
		return context.Canceled
	case <-time.After(d):
		return nil
	}
}

// note is Machine.note while the machine has power, and returns an error afterwards.
func (b *boot) note(f func(*Record)) error {
	select {
	case <-b.dead:
		return context.Canceled
	default:
		b.Machine.note(f)
		return nil
	}
}
