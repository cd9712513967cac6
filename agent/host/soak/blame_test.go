package soak

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/host/workloads"
)

// ownSoak returns the soak of the software "shop" on a machine with its container, a container of others and web.service.
func ownSoak(t *testing.T) (*machine, *Soak) {
	t.Helper()
	m := &machine{services: map[string]system.Service{}, containers: map[string]system.Container{}}
	m.service(system.Service{Running: true})
	m.container(0)
	m.containers["c2"] = system.Container{Name: "shop", Engine: "docker", Status: "running", Permanent: true, Artifact: "shop"}
	s := &Soak{Record: *Begin(workloads.Take(t.Context(), m)), Machine: m, Own: &Own{Artifact: "shop"}}
	s.Check = func(context.Context) error { return m.check }
	require.True(t, s.Look(t.Context()))
	return m, s
}

func TestSoftwareIsBlamedOnlyForItsOwn(t *testing.T) {
	loop := func(id string) func(*machine, int) {
		return func(m *machine, look int) {
			c := m.containers[id]
			c.Restarts = look
			m.containers[id] = c
		}
	}
	checkFails := func(from, to int) func(*machine, int) {
		return func(m *machine, look int) {
			m.service(system.Service{Failed: true})
			if m.check = nil; look >= from && look <= to {
				m.check = errors.New("it answers 500")
			}
		}
	}
	for name, c := range map[string]struct {
		before func(m *machine, look int)
		blamed bool
	}{
		"its check fails during another's loop": {func(m *machine, look int) { loop("c1")(m, look); checkFails(2, 9)(m, look) }, true},
		"its container restarts":                {loop("c2"), true},
		"another container restarts":            {loop("c1"), false},
		"its check fails after another service": {checkFails(3, 9), true},
		"its check fails only once":             {checkFails(3, 3), false},
	} {
		m, s := ownSoak(t)
		for look := 1; look < 9 && s.Problem == ""; look++ {
			c.before(m, look)
			s.Look(t.Context())
		}
		require.NotEmpty(t, s.Problem, name)
		require.Equal(t, c.blamed, s.Victims != nil, name)
	}
}

func TestServiceThatKeepsRestartingHasNotRecovered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, s := ownSoak(t)
		var r Recovery
		for second := range 300 {
			m.service(system.Service{Running: true, Restarts: 2 + min(second, 200)/20})
			require.Equal(t, second >= 260, r.Look(t.Context(), s, false), second)
			time.Sleep(time.Second)
		}
	})
}

func TestCheckIsBlamedOnlyIfItKeepsFailingWhileAllRuns(t *testing.T) {
	for name, c := range map[string]struct {
		status           string // of the container from the second 0; empty if it is removed
		runsAt, passesAt int
		failsAt          int // the soak, or 0
		blamed           bool
		exitCode         int // of a container that no policy restarts
	}{
		"it crashes for good":         {status: "exited", exitCode: 1, runsAt: 999, passesAt: 999, failsAt: 60, blamed: true},
		"a signal ends it":            {status: "exited", exitCode: 143, runsAt: 999, passesAt: 999, failsAt: 120},
		"a short failure":             {passesAt: 50},
		"a lasting failure":           {passesAt: 999, failsAt: 60, blamed: true},
		"it is stopped":               {status: "exited", runsAt: 999, passesAt: 999, failsAt: 120},
		"it is removed":               {runsAt: 999, passesAt: 999, failsAt: 120},
		"it is replaced":              {status: "created", runsAt: 100, passesAt: 150},
		"its replacement never works": {status: "created", runsAt: 100, passesAt: 999, failsAt: 160, blamed: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, s := ownSoak(t)
			s.Own.CheckWithin = time.Minute
			running := m.containers["c2"]
			stopped := running
			stopped.Status, stopped.ExitCode, stopped.Permanent = c.status, c.exitCode, c.exitCode == 0
			failedAt := 0
			for second := 0; second < 300 && s.Problem == ""; second += 2 {
				switch {
				case second >= c.runsAt:
					m.containers["c2"] = running
				case c.status == "":
					delete(m.containers, "c2")
				default:
					m.containers["c2"] = stopped
				}
				failsIn(0, c.passesAt)(m, second)
				if s.Look(t.Context()); s.Problem != "" {
					failedAt = second
				}
				time.Sleep(2 * time.Second)
			}
			require.Equal(t, c.failsAt, failedAt, name)
			require.Equal(t, c.blamed, s.Victims != nil, name)
		})
	}
}

func TestOnlyObservedTimeCountsForTheSoak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, s := ownSoak(t)
		s.Length = 2 * time.Minute
		passesAfter := func(d time.Duration) bool {
			time.Sleep(d)
			s.Look(t.Context())
			return s.HasPassed()
		}
		require.False(t, passesAfter(time.Hour))
		require.False(t, passesAfter(time.Minute))
		m.container(1)
		require.False(t, passesAfter(time.Minute), "a restart leaves a doubt")
		require.True(t, passesAfter(time.Minute))

		s.Pause()
		m.container(5)
		require.True(t, s.Look(t.Context()), "restarts over a long time are no loop")
	})
}
