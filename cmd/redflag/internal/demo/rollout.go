package demo

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"redflag/api"
)

// rollOut publishes the payload and installs it on every agent. With Chaos it
// kills the leader and an agent meanwhile. The summary counts what is on the
// agents' disks.
func (m *Mesh) rollOut(ctx context.Context, s *Summary) error {
	artifact, err := m.publish(ctx, m.Payload, Artifact, version, nil)
	if err != nil {
		return err
	}
	m.Say("signed and published %s %s, %s; the node of each region has a copy", Artifact, version, api.Bytes(artifact.Length))
	rateLimits := settings{api.SettingAgentDownload: m.Limit, api.SettingAgentUpload: m.Limit, api.SettingNodeUpload: m.Limit}
	if err := m.set(ctx, api.SettingsLayer{}, rateLimits); err != nil {
		return err
	}
	start, before := time.Now(), m.net.crossed()
	rollout, err := m.startInstall(ctx, rolloutID, artifact, api.Selector{All: true}, allAtOnce)
	if err != nil {
		return err
	}
	m.Say("started the rollout to %d agents, each limited to %s", rollout.Agents, m.Limit)
	*s = Summary{Agents: len(m.agents), PayloadBytes: artifact.Length, PayloadSHA256: artifact.SHA256, CorrelationID: rollout.CorrelationID}
	if rollout, err = m.watch(ctx, s); err != nil {
		return err
	}
	s.Seconds = time.Since(start).Seconds()
	for region, now := range m.net.crossed() {
		if s.SiteCopies == nil {
			s.SiteCopies = map[string]float64{}
		}
		s.SiteCopies[region] = float64(now-before[region]) / float64(artifact.Length)
	}
	if s.leader != nil {
		if err := m.restartNode(ctx, s.leader); err != nil {
			return err
		}
		s.LeaderCaughtUp = true
	}
	if err := m.count(ctx, rollout, artifact, s); err != nil {
		return err
	}
	m.Say("%d of %d agents have the published bytes; they got %s from each other, and %s from nodes", s.Installed, s.Agents, api.Bytes(s.BytesFromPeers), api.Bytes(s.BytesFromNodes))
	return nil
}

// watch draws progress until the rollout has finished, and injects the faults.
func (m *Mesh) watch(ctx context.Context, s *Summary) (api.Rollout, error) {
	for {
		var r api.Rollout
		err := m.client.Do(ctx, http.MethodGet, "/v1/rollouts/"+rolloutID, nil, &r)
		if err == nil {
			r.Waiting = "" // it changes with each poll, and the counts say enough
			m.Draw(r)
			if m.Chaos {
				err = m.injectFaults(ctx, r, s)
			}
			if r.State != api.RolloutRunning {
				return r, err
			}
		}
		if err != nil {
			m.Say("a request to the nodes failed, and the demo will try again: %v", err)
		}
		select {
		case <-ctx.Done():
			return r, fmt.Errorf("the rollout did not finish: %w", ctx.Err())
		case <-time.After(250 * time.Millisecond):
		}
	}
}

// injectFaults kills the leader once a whole payload has been transferred, and an
// agent of another region when it has between 20 and 80 % of the payload.
func (m *Mesh) injectFaults(ctx context.Context, r api.Rollout, s *Summary) error {
	if !s.LeaderKilled && r.Transfer.Done > s.PayloadBytes {
		leader, err := m.leader(ctx)
		if leader == nil {
			return err
		}
		leader.kill()
		s.LeaderKilled, s.leader = true, leader
		m.Say("killed the leader, %s, on purpose, to show that the rollout continues without that node", leader.id)
	}
	if s.AgentKilled || !s.LeaderKilled {
		return nil
	}
	commands, err := api.List[api.Command](ctx, m.client, "/v1/commands", map[string][]string{"rollout": {rolloutID}, "state": {string(api.StateRunning)}}, 0)
	if err != nil {
		return err
	}
	for _, c := range commands {
		if c.Region == s.leader.region || c.Phase != api.PhaseDownloading || c.Transfer.Done == 0 || c.Transfer.Done < c.Transfer.Total/5 || c.Transfer.Done > c.Transfer.Total*4/5 {
			continue
		}
		p := m.process(c.AgentID)
		p.kill()
		s.AgentKilled, s.AgentKilledAt = true, c.Transfer.Done
		m.Say("killed %s on purpose after it had downloaded %s, and restarted it to show that the download resumes", p.id, api.Bytes(c.Transfer.Done))
		return p.start()
	}
	return nil
}

// count completes the summary. It hashes the installed file of each agent rather
// than trust the reports.
func (m *Mesh) count(ctx context.Context, r api.Rollout, a api.Artifact, s *Summary) error {
	commands, err := api.List[api.Command](ctx, m.client, "/v1/commands", map[string][]string{"rollout": {r.ID}}, 0)
	if err != nil {
		return err
	}
	wan := map[string]int64{}
	for _, c := range commands {
		if c.State == api.StateSucceeded { // reported only after signature and hash matched
			s.Verified++
		}
		if c.Failure != nil {
			s.Failures = append(s.Failures, c.AgentID+": "+c.Failure.String())
		}
		if c.Transfer != nil {
			s.BytesFromPeers += c.Transfer.FromPeers
			s.BytesFromNodes += c.Transfer.FromNodes + c.Transfer.FromFallback
			wan[c.Region] += c.Transfer.FromOtherRegions
		}
	}
	for _, p := range m.agents {
		sum, err := hashInstalled(p, a.Name)
		if err != nil {
			s.Failures = append(s.Failures, p.id+": "+err.Error())
		} else if sum == a.SHA256 {
			s.Installed++
		}
	}
	var health []api.Health
	if err := m.client.Do(ctx, http.MethodGet, "/v1/cluster/health", nil, &health); err != nil {
		return err
	}
	s.WANCopies = map[string]float64{}
	for _, h := range health {
		wan[h.Region] += h.WANBytes[a.InfoHash]
		s.WANCopies[h.Region] = float64(wan[h.Region]) / float64(a.Length)
	}
	seen, err := m.polling(ctx)
	for _, p := range m.agents {
		home := slices.ContainsFunc(m.nodes, func(n *process) bool {
			return n.region == p.region && seen[p.id].Presence != nil && n.id == seen[p.id].Presence.Node
		})
		if !home {
			s.FailedOver++
		}
	}
	return err
}
