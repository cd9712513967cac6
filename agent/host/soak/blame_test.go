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
