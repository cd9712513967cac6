package soak

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/host/workloads"
)

// machine has one service and one container. The tests in e2e have the real systemd and a real engine.
type machine struct {
	services   map[string]system.Service
	containers map[string]system.Container
	engineDown bool
	check      error
}

func (m *machine) Services(context.Context, ...string) (map[string]system.Service, error) {
	return maps.Clone(m.services), nil
}

func (m *machine) Containers(_ context.Context, expected ...string) (map[string]system.Container, error) {
	if m.engineDown && slices.Contains(expected, "podman") {
		return nil, errors.New("no storage")
	} else if m.engineDown {
		return map[string]system.Container{}, nil
	}
	return maps.Clone(m.containers), nil
}

func (m *machine) service(s system.Service) {
	s.Name, s.Enabled = "web.service", true
	m.services[s.Name] = s
}

func (m *machine) container(restarts int) {
	m.containers["c1"] = system.Container{Name: "db", Engine: "podman", Restarts: restarts, Status: "running"}
}

// shop gives Docker one container that should always run, or none without a status.
func (m *machine) shop(id, status string, exitCode int) {
	clear(m.containers)
	if status != "" {
		m.containers[id] = system.Container{Name: "shop", Engine: "docker", Status: status, ExitCode: exitCode, Permanent: true}
	}
}

func runsShop(m *machine) { m.shop("c1", "running", 0) }

// byPodman gives Podman one container that should always run.
func byPodman(status string, exitCode int) func(*machine) {
	return func(m *machine) {
		m.containers["c1"] = system.Container{Name: "db", Engine: "podman", Status: status, ExitCode: exitCode, Permanent: true}
	}
}

// shopBecomes changes the container at a second, and lets a new one run from another on.
func shopBecomes(status string, exitCode, from, to int) func(*machine, int) {
	return func(m *machine, second int) {
		if second >= to {
			m.shop("c2", "running", 0)
		} else if second >= from {
			m.shop("c1", status, exitCode)
		}
	}
}

// byHand gives the machine a service that is not enabled.
func byHand(s system.Service) func(*machine) {
	s.Name = "vault.service"
	return func(m *machine) { m.services[s.Name] = s }
}

func TestLook(t *testing.T) {
	for name, tc := range map[string]struct {
		before  func(*machine)
		at      func(m *machine, second int) // before each look
		booted  bool
		scripts bool
		problem string
		died    bool
	}{
		"well":                        {at: func(*machine, int) {}},
		"one restart":                 {at: func(m *machine, second int) { m.container(min(second, 1)) }},
		"crashes every 20 s":          {at: func(m *machine, second int) { m.container(second / 20) }, problem: "container db has restarted 2 times"},
		"has always crashed":          {before: func(m *machine) { m.container(50) }, at: func(m *machine, second int) { m.container(50 + second/20) }},
		"service in a loop":           {at: func(m *machine, second int) { m.service(system.Service{Running: true, Restarts: second / 20}) }, problem: "web.service has restarted 2 times", died: true},
		"service stops":               {at: func(m *machine, second int) { m.service(system.Service{Running: second < 30}) }, problem: "services have stopped: web.service"},
		"stops before the first look": {at: func(m *machine, _ int) { m.service(system.Service{}) }, problem: "services have stopped: web.service"},
		"had failed before":           {before: func(m *machine) { m.service(system.Service{Failed: true}) }, at: func(*machine, int) {}},
		"loops after its update": {
			before: func(m *machine) { m.service(system.Service{Running: true, Restarts: 9}) },
			at:     func(m *machine, second int) { m.service(system.Service{Running: true, Restarts: second / 20}) }, problem: "web.service has restarted 2 times", // it may only recycle itself
		},
		"service crashes":   {at: func(m *machine, second int) { m.service(system.Service{Running: second < 30, Failed: second >= 30}) }, problem: "services have stopped: web.service", died: true},
		"Java is stopped":   {at: func(m *machine, _ int) { m.service(system.Service{Failed: true, EndedWell: true}) }, problem: "services have stopped: web.service"},
		"not enabled, ends": {before: byHand(system.Service{Running: true}), at: func(m *machine, _ int) { byHand(system.Service{})(m) }},
		"not enabled, crashes": {
			before: byHand(system.Service{Running: true}),
			at:     func(m *machine, _ int) { byHand(system.Service{Failed: true})(m) }, problem: "services have stopped: vault.service", died: true,
		},
		"new service fails":             {at: func(m *machine, _ int) { byHand(system.Service{Failed: true})(m) }, problem: "services have stopped: vault.service"},
		"container cannot start":        {before: runsShop, at: shopBecomes("exited", 128, 10, 999), problem: "services have stopped: container shop", died: true},
		"container is stopped":          {before: runsShop, at: shopBecomes("exited", 137, 0, 999), problem: "services have stopped: container shop"},
		"script stops it for a new one": {before: runsShop, at: shopBecomes("exited", 137, 0, 999), scripts: true},
		"container is removed":          {before: runsShop, at: shopBecomes("", 0, 10, 999)},
		"Compose replaces it":           {before: runsShop, at: shopBecomes("created", 0, 10, 100)},
		"container ends by itself": {before: func(m *machine) { m.container(0) }, at: func(m *machine, _ int) {
			m.containers["c1"] = system.Container{Name: "db", Engine: "podman", Status: "exited", ExitCode: 127}
		}},
		"Podman's container after a power cut": {
			before: byPodman("running", 0), booted: true,
			at: func(m *machine, _ int) { byPodman("created", 0)(m) },
		},
		"Podman's container cannot start at a boot": {
			before: byPodman("running", 0), booted: true,
			at: func(m *machine, _ int) { byPodman("exited", 127)(m) }, problem: "services have stopped: container db", died: true,
		},
		"Podman's container stops without a boot": {
			before: byPodman("running", 0),
			at:     func(m *machine, _ int) { byPodman("exited", 0)(m) }, problem: "services have stopped: container db",
		},
		"engine breaks": {
			before: func(m *machine) { m.container(0) },
			at:     func(m *machine, _ int) { m.engineDown = true }, problem: "the container engine does not answer: no storage",
		},
		"engine was never allowed": {before: func(m *machine) { m.engineDown = true }, at: func(*machine, int) {}},
		"restarts at a boot":       {at: func(m *machine, second int) { m.container(min(second/5, 3)) }, booted: true},
		"service is idle":          {at: func(m *machine, second int) { m.service(system.Service{Running: second < 30, OnDemand: true}) }},
		"check fails once":         {at: failsIn(30, 35)},
		"check fails":              {at: failsIn(30, 60), problem: "connection refused"},
		"check fails at a boot":    {at: failsIn(0, 50), booted: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := &machine{services: map[string]system.Service{}, containers: map[string]system.Container{}}
				m.service(system.Service{Running: true})
				if tc.before != nil {
					tc.before(m)
				}
				s := &Soak{Record: *Begin(workloads.Take(t.Context(), m)), Machine: m, Check: func(context.Context) error { return m.check }}
				s.MayStop = tc.scripts
				if tc.booted {
					s.Starting = time.Now().Add(time.Minute)
				}
				well := false
				for second := 0; second <= 150; second += 5 {
					tc.at(m, second)
					well = s.Look(t.Context())
					require.False(t, well && (m.check != nil || (name == "one restart" && second > 0 && second < 60)), "in doubt after %d s", second)
					time.Sleep(5 * time.Second)
				}
				require.Equal(t, tc.problem, s.Problem)
				require.Equal(t, tc.problem == "", well)
				require.Equal(t, tc.died, s.Victims != nil)
			})
		})
	}
}

func TestRestartsAddUpOverARestartOfTheAgent(t *testing.T) {
	m := &machine{containers: map[string]system.Container{}}
	m.container(0)
	stored, err := json.Marshal(Begin(workloads.Take(t.Context(), m)))
	require.NoError(t, err)
	for restarts := 1; restarts <= loopRestarts; restarts++ {
		s := &Soak{Machine: m, Check: func(context.Context) error { return nil }}
		require.NoError(t, json.Unmarshal(stored, &s.Record))
		require.Equal(t, restarts == 1, s.Look(t.Context()), "a recent restart leaves a doubt")
		m.container(restarts)
		require.False(t, s.Look(t.Context()))
		stored, err = json.Marshal(s.Record)
		require.NoError(t, err)
	}
	require.Contains(t, string(stored), "container db has restarted 2 times")
}

// An agent of 1.1.0 has begun the soak of its own update.
func TestSoakOfAnEarlierAgentGoesOn(t *testing.T) {
	const stored = `{"at":"2027-01-04T02:00:00Z","failed":["vault.service"],"unstable":{"c1":50},"daemons":["web.service"],"engines":["podman"]}`
	m := &machine{services: map[string]system.Service{}, containers: map[string]system.Container{}}
	byHand(system.Service{Failed: true})(m)
	m.service(system.Service{})
	s := &Soak{Machine: m, Check: func(context.Context) error { return nil }}
	require.NoError(t, json.Unmarshal([]byte(stored), &s.Record))
	for look := range failedLooks {
		m.container(50 + 2*look)
		s.Look(t.Context())
	}
	require.Equal(t, "services have stopped: web.service", s.Problem)
}

func failsIn(from, to int) func(*machine, int) {
	return func(m *machine, second int) {
		if m.check = nil; second >= from && second < to {
			m.check = errors.New("connection refused")
		}
	}
}
