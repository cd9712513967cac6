package demo

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"redflag/api"
)

const withoutLeaderID = "demo-new-leader"

// Election is what the demo saw after it had killed the leader.
type Election struct {
	Killed  string `json:"killed"`
	Elected string `json:"elected"`
}

// loseLeader kills the leader, begins a rollout without that node, and starts the node again.
func (m *Mesh) loseLeader(ctx context.Context, s *Summary) (err error) {
	if m.goodCheckout, err = m.publishCheckout(ctx, goodVersion, goodProgram, goodCheckWithin); err != nil {
		return err
	}
	m.Say("published %s %s, a small program with a signed health check", checkout, goodVersion)
	killed, err := m.awaitLeader(ctx)
	if err != nil {
		return err
	}
	killed.kill()
	killedAt := time.Now()
	m.Say("killed the process of the leader, %s", killed.id)
	elected, err := m.awaitLeader(ctx)
	if err != nil {
		return err
	}
	m.Say("the other two nodes have elected %s, after %.1f s", elected.id, time.Since(killedAt).Seconds())
	if _, err := m.startInstall(ctx, withoutLeaderID, m.goodCheckout, api.Selector{All: true}, allAtOnce); err != nil {
		return err
	}
	m.Say("started the rollout of %s %s without %s", checkout, goodVersion, killed.id)
	if err := waitFor(ctx, "the agents to carry on", func() (bool, error) { return m.carryOnWithout(ctx, killed) }); err != nil {
		return err
	}
	m.Say("the %d agents of the other regions have installed it, and the %d of %s now poll another region's node", len(m.agents)-agentsPerRegion, agentsPerRegion, killed.region)
	if err := m.restartNode(ctx, killed); err != nil {
		return err
	}
	if _, err := m.awaitRollout(ctx, withoutLeaderID); err != nil {
		return err
	}
	if n := m.countInstalled(m.goodCheckout); n != len(m.agents) {
		return fmt.Errorf("the rollout under the new leader failed: %d of %d agents have installed %s %s", n, len(m.agents), checkout, goodVersion)
	}
	m.Say("all %d agents have the published bytes", len(m.agents))
	s.Election = &Election{Killed: killed.id, Elected: elected.id}
	return nil
}

// carryOnWithout reports whether the agents of a dead node poll another one, and all other agents have the checkout. It
// does not require the checkout of the former: they download from other regions only once their node has been silent for
// some time.
func (m *Mesh) carryOnWithout(ctx context.Context, dead *process) (bool, error) {
	seen, err := m.polling(ctx)
	for _, p := range m.agents {
		a, polls := seen[p.id]
		if !polls || a.Presence.Node == dead.id {
			return false, err
		}
		if p.region != dead.region && !p.has(m.goodCheckout) {
			return false, nil
		}
	}
	return true, nil
}

// awaitLeader returns the leader, once a node that runs has that role.
func (m *Mesh) awaitLeader(ctx context.Context) (leader *process, err error) {
	err = waitFor(ctx, "a leader", func() (bool, error) {
		leader, err = m.leader(ctx)
		return leader != nil, err
	})
	return leader, err
}

// leader returns the node that leads, or nil if no node that runs does.
func (m *Mesh) leader(ctx context.Context) (*process, error) {
	var nodes []api.Node
	if err := m.client.Do(ctx, http.MethodGet, "/v1/nodes", nil, &nodes); err != nil {
		return nil, fmt.Errorf("find the leader: %w", err)
	}
	for _, n := range nodes {
		if p := m.process(n.ID); n.Leader && p.exited() == nil {
			return p, nil
		}
	}
	return nil, nil
}

// restartNode starts a killed node, and waits until it has applied every log entry that the other nodes had applied at
// that moment.
func (m *Mesh) restartNode(ctx context.Context, node *process) error {
	newest, _, err := m.applied(ctx, "")
	if err != nil {
		return err
	}
	if err := node.start(); err != nil {
		return err
	}
	err = waitFor(ctx, node.id+" to catch up", func() (bool, error) {
		_, own, err := m.applied(ctx, node.id)
		return own >= newest, err
	})
	if err == nil {
		m.Say("%s runs again and has caught up with the other nodes", node.id)
	}
	return err
}

// applied returns the highest log index that any node has applied, and the one
// that the node with this id has applied.
func (m *Mesh) applied(ctx context.Context, id string) (newest, own uint64, err error) {
	var all []api.Health
	err = m.client.Do(ctx, http.MethodGet, "/v1/cluster/health", nil, &all)
	for _, h := range all {
		newest = max(newest, h.AppliedIndex)
		if h.Node == id {
			own = h.AppliedIndex
		}
	}
	return newest, own, err
}
