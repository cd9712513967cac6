package demo

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"redflag/api"
)

// BadRollout is the ID of the rollout that halts at the canary.
const BadRollout = "demo-bad-version"

// canary is the agent that gets a version first, because it has canaryLabels.
const canary = "us-east-agent-4"

var canaryLabels = map[string]string{api.CanaryLabel: api.CanaryRing}

// BadVersion is what the demo found on the agents' disks after the rollout of a version that crashes.
type BadVersion struct {
	Canary string   `json:"canary"`
	RanOn  []string `json:"ran_on"` // the agents that have its crash report
	// Good is the number of agents that have the bytes of the good version afterwards, the canary included.
	Good int `json:"good"`
}

// stopped reports whether the version has run on the canary alone, and is gone from it.
func (b *BadVersion) stopped(agents int) bool {
	return slices.Equal(b.RanOn, []string{b.Canary}) && b.Good == agents
}

// stopBadVersion rolls out a version of the checkout that fails its health check, to the canary first.
func (m *Mesh) stopBadVersion(ctx context.Context, s *Summary) error {
	bad, err := m.publishCheckout(ctx, badVersion, badProgram, badCheckWithin)
	if err != nil {
		return err
	}
	m.Say("published %s %s, which crashes when it starts", checkout, badVersion)
	r, err := m.startInstall(ctx, BadRollout, bad, api.Selector{All: true}, api.Plan{})
	if err != nil {
		return err
	}
	m.Say("started the rollout to %d agents; one of them, the canary %s, goes first", r.Agents, canary)
	if r, err = m.awaitRollout(ctx, BadRollout); err != nil {
		return err
	}
	if r.State != api.RolloutHalted {
		return fmt.Errorf("the rollout of the bad version has not halted: it is %s", r.State)
	}
	if err := m.sayCanaryFailure(ctx); err != nil {
		return err
	}
	if m.process(canary).has(m.goodCheckout) {
		m.Say("the canary has rolled back by itself: its disk has the bytes of %s again", goodVersion)
	}
	m.Say("the rollout has halted, and the demo rolls it back as an operator would, so that no machine gets %s later", badVersion)
	if err := m.rollBack(ctx, BadRollout); err != nil {
		return err
	}
	s.BadVersion = &BadVersion{Canary: canary, RanOn: m.crashed(), Good: m.countInstalled(m.goodCheckout)}
	m.Say("the bad version ran on %d of %d machines, and %d have the good version", len(s.BadVersion.RanOn), len(m.agents), s.BadVersion.Good)
	return nil
}

// sayCanaryFailure reports the canary's failure, which must be that of the health check.
func (m *Mesh) sayCanaryFailure(ctx context.Context) error {
	var c api.Command
	if err := m.client.Do(ctx, http.MethodGet, "/v1/commands/"+BadRollout+":"+canary, nil, &c); err != nil {
		return err
	}
	if c.Failure == nil || c.Failure.Class != api.ErrorHealth {
		return fmt.Errorf("the canary has not failed its health check: its command is %s (%v)", c.State, c.Failure)
	}
	m.Say("the canary has installed %s, and its health check has failed", badVersion)
	return nil
}

// rollBack undoes a rollout, and waits until that is done.
func (m *Mesh) rollBack(ctx context.Context, id string) error {
	req := api.RollbackRequest{ID: id + "-rollback"}
	if err := m.client.Do(ctx, http.MethodPost, "/v1/rollouts/"+id+"/rollback", req, nil); err != nil {
		return err
	}
	_, err := m.awaitRollout(ctx, req.ID)
	return err
}

// crashed returns the agents on which the bad version has run.
func (m *Mesh) crashed() []string {
	ids := []string{}
	for _, p := range m.agents {
		if _, err := os.Stat(filepath.Join(p.dir, crashReport)); err == nil {
			ids = append(ids, p.id)
		}
	}
	return ids
}
