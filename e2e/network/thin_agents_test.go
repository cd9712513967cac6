//go:build linux

package network

import (
	"slices"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/agent/fetch/images"
	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

// startAgents gives the shop a node outside, and machines that fetch through their agents. They poll often until rest
// is called.
func (s *shop) startAgents(link netlab.Link, settings ...string) {
	s.T.Helper()
	s.found()
	sendRealPackets(s.T, s.Operator)
	for _, setting := range settings {
		s.Run("settings", "set", setting)
	}
	s.Run("mirror", "origins", "--allow", s.source.Host)
	s.Run("mirror", "origins", "--allow", s.registry.Host)
	s.site("shop", link, shopMachines)
	for _, id := range s.of("shop") {
		s.addMachine(s.hosts[id], s.aptRoot(s.source, id), harness.NewImageClient(s.T, s.hosts[id], s.Path(id), images.DefaultAddress, s.registry.Host))
	}
	s.awaitAgents()
}

// awaitAgents waits until each agent serves images and has polled once more.
func (s *shop) awaitAgents() {
	s.T.Helper()
	for _, host := range s.hosts {
		s.AwaitEngineAddress(host, images.DefaultAddress)
	}
	s.awaitPollsAfter(time.Now())
}

func (m *siteMesh) awaitPollsAfter(since time.Time) {
	m.T.Helper()
	m.Within(5*time.Minute, "all machines poll", func() bool {
		var agents []api.Agent
		m.RunJSON(&agents, "agents")
		return !slices.ContainsFunc(agents, func(a api.Agent) bool { return a.Presence == nil || a.Presence.LastPoll.Before(since) })
	})
}

// installOldVersions gives the machines what they had a month ago.
func (s *shop) installOldVersions() {
	s.T.Helper()
	installed := s.T.TempDir()
	shell(s.T, s.T.TempDir(), unpack, slices.Concat([]string{installed}, s.packages.old, s.kernel.old)...)
	for _, apt := range s.apts {
		shell(s.T, "/", `cp -alf "$1"/. "$2"`, installed, apt.Dir)
	}
	s.atOnce(func(i int) error { return s.engines[i].Pull(s.T.Context(), s.registry.Host+"/app:1") })
}

// slowDown makes the link thin. Agents remember its speed until they restart.
func (s *shop) slowDown() {
	s.T.Helper()
	require.NoError(s.T, s.router().Shape(thinLink))
	for _, agent := range s.machines {
		agent.Stop()
		agent.Start()
	}
	s.awaitAgents()
}

func (s *shop) atOnce(fetch func(machine int) error) {
	s.T.Helper()
	var machines errgroup.Group
	for i := range shopMachines {
		machines.Go(func() error { return fetch(i) })
	}
	require.NoError(s.T, machines.Wait())
}

// get brings each update to all machines at the same time.
func (s *shop) get(some ...*update) costs {
	s.T.Helper()
	spent := costs{}
	for _, u := range some {
		fetch := s.fetcher(u)
		spent[u.name] = s.measure(u, func(*meter) { s.atOnce(fetch) })
	}
	return spent
}
