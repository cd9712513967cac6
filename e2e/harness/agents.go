package harness

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"strings"
	"time"

	"redflag/api"
)

// Agent starts an agent that enrols at a node, and waits until it has started or exited.
func (m *Mesh) Agent(id, region string, via *Proc, extra ...string) *Proc {
	m.T.Helper()
	create := []string{"token", "create"}
	for i, arg := range extra {
		if arg == "--label" {
			key, _, _ := strings.Cut(extra[i+1], "=")
			create = append(create, "--allow-label", key)
		}
	}
	starts := func() int {
		log, _ := os.ReadFile(m.Path(id + ".log")) // the log does not exist before the first start
		return bytes.Count(log, []byte(`"agent started"`))
	}
	before := starts()
	p := m.startAgent(id, region, via, m.Run(create...), extra)
	m.Eventually(id+" starts", func() bool {
		select {
		case <-p.Done:
			return true
		default:
			return starts() > before
		}
	})
	return p
}

func (m *Mesh) startAgent(id, region string, via *Proc, token string, extra []string) *Proc {
	m.T.Helper()
	return m.Start(id, append([]string{
		"agent", "--id", id, "--region", region, "--data-dir", m.Path(id),
		"--node", via.Runtime.Mesh, "--swarm-listen", "127.0.0.1:0", "--token", token,
	}, extra...)...)
}

// Agents starts agents with one token, which is also good for later enrolments.
func (m *Mesh) Agents(via *Proc, n int, label string) (map[string]*Proc, func(id string, extra ...string) *Proc) {
	m.T.Helper()
	token := m.Run("token", "create", "--seats", "100", "--label", label)
	start := func(id string, extra ...string) *Proc { return m.startAgent(id, "eu", via, token, extra) }
	all := map[string]*Proc{}
	for i := range n {
		id := fmt.Sprintf("a%d", i+1)
		all[id] = start(id)
	}
	m.AwaitIdle(n)
	return all, start
}

// AgentView is a part of what redflag agents show prints.
type AgentView struct {
	Presence *struct {
		Version string `json:"version"`
	} `json:"presence"`
	Inventory *struct {
		OS struct {
			ID string `json:"id"`
		} `json:"os"`
	} `json:"inventory"`
}

// LastPoll tells where and when an agent last polled.
type LastPoll struct {
	Node string    `json:"node"`
	At   time.Time `json:"last_poll"`
}

// AwaitAgent waits until a1 polls. If version is not empty, the agent must report that version.
func (m *Mesh) AwaitAgent(version string) {
	m.T.Helper()
	m.Eventually("a1 polls "+version, func() bool {
		if _, _, err := m.Try("agents", "show", "a1"); err != nil {
			return false
		}
		var a AgentView
		m.RunJSON(&a, "agents", "show", "a1")
		return a.Presence != nil && a.Presence.Version == cmp.Or(version, a.Presence.Version)
	})
}

// AgentView returns what the cluster knows of an agent.
func (m *Mesh) AgentView(id string) (agent api.Agent) {
	m.T.Helper()
	m.RunJSON(&agent, "agents", "show", id)
	return agent
}

// AwaitIdle waits until n agents poll and have nothing to do.
func (m *Mesh) AwaitIdle(n int) {
	m.T.Helper()
	m.Eventually(fmt.Sprintf("%d agents poll", n), func() bool { return strings.Count(m.Run("agents"), " idle ") == n })
}
