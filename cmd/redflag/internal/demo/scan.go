package demo

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"redflag/agent/packages"
	"redflag/api"
)

const (
	scanID       = "demo-scan"
	scanOthersID = "demo-scan-others"
	scanLimit    = time.Minute
)

// scanHost has one agent list the updates that this machine lacks, and says what it has found. The agent reads the
// package lists that the machine has, and changes nothing. The demo goes on without a result, so scanHost only reports
// whether there is one.
func (m *Mesh) scanHost(ctx context.Context) bool {
	if host := packages.Guest(m.Dir); host.Manager() == nil {
		m.Say("no pending updates are shown: this machine has none of the supported package managers (%s)", strings.Join(host.Names(), ", "))
		return false
	}
	id := m.agents[0].id
	inv, err := m.scan(ctx, id)
	switch {
	case ctx.Err() != nil:
	case err != nil:
		m.Say("the scan of this machine failed, so the demo continues, but no pending updates are shown: %v", err)
	default:
		m.Say("%s has scanned this machine with %s, and changed nothing; pending updates: %d, of which security updates: %d", id, inv.Manager, inv.Pending, inv.Security)
	}
	return err == nil
}

// scanOthers follows scanHost, so that no agent's condition is unknown. The agents scan in waves, because they share the
// memory of one machine.
func (m *Mesh) scanOthers(ctx context.Context) error {
	req := api.CreateRolloutRequest{ID: scanOthersID, Kind: api.KindScan, Plan: api.Plan{Waves: []api.Wave{{Agents: 4}, {Agents: 8}}}}
	for _, p := range m.agents[1:] {
		req.Selector.Agents = append(req.Selector.Agents, p.id)
	}
	if _, err := m.client.CreateRollout(ctx, req); err != nil {
		return err
	}
	m.Say("the other %d agents now scan too; they all run on this machine, so they find the same", len(req.Selector.Agents))
	_, err := m.awaitRollout(ctx, scanOthersID)
	return err
}

func (m *Mesh) scan(ctx context.Context, id string) (*api.Inventory, error) {
	ctx, cancel := context.WithTimeout(ctx, scanLimit)
	defer cancel()
	if _, err := m.client.CreateRollout(ctx, api.CreateRolloutRequest{ID: scanID, Kind: api.KindScan, Selector: api.Selector{Agents: []string{id}}}); err != nil {
		return nil, err
	}
	var a api.Agent
	err := waitFor(ctx, "the scan", func() (bool, error) {
		err := m.client.Do(ctx, http.MethodGet, "/v1/agents/"+id, nil, &a)
		return a.Inventory != nil, err
	})
	if err != nil {
		return nil, err
	}
	if a.Inventory.Unknown() {
		return nil, errors.New(a.Inventory.Problem)
	}
	return a.Inventory, nil
}
