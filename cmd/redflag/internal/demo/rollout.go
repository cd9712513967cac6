package demo

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/publish"
)

// RollOut publishes the payload and installs it on every agent. With Chaos it
// kills the leader and an agent meanwhile. The summary counts what is on the
// agents' disks.
func (m *Mesh) RollOut(ctx context.Context) (Summary, error) {
	ctx, cancel := context.WithTimeout(ctx, rolloutLimit)
	defer cancel()
	artifact, err := m.publish(ctx, m.Payload, version)
	if err != nil {
		return Summary{}, err
	}
	missing, err := publish.WaitSeeded(ctx, m.client, artifact, nil)
	if err != nil {
		return Summary{}, err
	}
	if len(missing) > 0 {
		return Summary{}, fmt.Errorf("the demo has stopped because the published file has not reached these nodes: %s", strings.Join(missing, ", "))
	}
	m.Say("every region has a copy of the published file")
	rateLimits := settings{api.SettingAgentDownload: m.Limit, api.SettingAgentUpload: m.Limit, api.SettingNodeUpload: m.Limit}
	if err := m.set(ctx, api.SettingsLayer{}, rateLimits); err != nil {
		return Summary{}, err
	}
	start, before := time.Now(), m.net.crossed()
	rollout, err := m.client.CreateRollout(ctx, api.CreateRolloutRequest{
		ID: rolloutID, Kind: api.KindInstall, Artifact: Artifact, Version: version, Selector: api.Selector{All: true},
	})
	if err != nil {
		return Summary{}, err
	}
	m.Say("started the rollout to %d agents, each limited to %s; to see the rollout's log lines, use redflag logs --correlation %s", rollout.Agents, m.Limit, rollout.CorrelationID)
	s := Summary{Agents: len(m.agents), PayloadBytes: artifact.Length, PayloadSHA256: artifact.SHA256, CorrelationID: rollout.CorrelationID}
	if rollout, err = m.watch(ctx, &s); err != nil {
		return s, err
	}
	s.Seconds = time.Since(start).Seconds()
	for region, now := range m.net.crossed() {
		if s.SiteCopies == nil {
			s.SiteCopies = map[string]float64{}
		}
		s.SiteCopies[region] = float64(now-before[region]) / float64(artifact.Length)
	}
	m.Say("rollout is %s", rollout.State)
	if err := m.recover(ctx, &s); err != nil {
		return s, err
	}
	return s, m.count(ctx, rollout, artifact, &s)
}

// publish signs and uploads a version, with a delta from the one before.
func (m *Mesh) publish(ctx context.Context, path, version string) (api.Artifact, error) {
	p := &publish.Publisher{Client: m.client, Keys: m.repo, Deltas: 1}
	a, err := p.File(ctx, path, Artifact, version, nil)
	if err != nil {
		return a, err
	}
	m.Say("published %s %s, %s", a.Name, a.Version, api.Bytes(a.Length))
	for _, d := range a.Deltas {
		m.Say("the delta (a download of only the changes since version %s) is %s in size", d.FromVersion, api.Bytes(d.Length))
	}
	return a, nil
}

// watch draws progress until the rollout has finished, and injects the faults.
func (m *Mesh) watch(ctx context.Context, s *Summary) (api.Rollout, error) {
	for {
		var r api.Rollout
		err := m.client.Do(ctx, http.MethodGet, "/v1/rollouts/"+rolloutID, nil, &r)
		if err == nil {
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
		var nodes []api.Node
		if err := m.client.Do(ctx, http.MethodGet, "/v1/nodes", nil, &nodes); err != nil {
			return err
		}
		for _, n := range nodes {
			if n.Leader {
				p := m.process(n.ID)
				p.kill()
				s.LeaderKilled, s.leader = true, p
				m.Say("killed the leader, %s, on purpose, to show that the rollout continues without that node", n.ID)
			}
		}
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

// recover restarts the killed leader and waits until it has applied every log
// entry that the other nodes had applied at that moment.
func (m *Mesh) recover(ctx context.Context, s *Summary) error {
	if s.leader == nil {
		return nil
	}
	newest, _, err := m.applied(ctx, "")
	if err != nil {
		return err
	}
	if err := s.leader.start(); err != nil {
		return err
	}
	err = waitFor(ctx, s.leader.id+" to catch up", func() (bool, error) {
		_, own, err := m.applied(ctx, s.leader.id)
		return own >= newest, err
	})
	if err == nil {
		s.LeaderCaughtUp = true
		m.Say("%s runs again and has caught up with the other nodes", s.leader.id)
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

func (m *Mesh) process(id string) *process {
	all := slices.Concat(m.nodes, m.agents)
	return all[slices.IndexFunc(all, func(p *process) bool { return p.id == id })]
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
		sum, err := hashInstalled(p)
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

// hashInstalled returns the SHA-256 of the only file that an agent has installed, in hex, apart from
// the hidden files that the agent keeps there.
func hashInstalled(agent *process) (string, error) {
	dir := filepath.Join(agent.dir, "artifacts", Artifact, "current")
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), ".") })
	if len(entries) != 1 {
		return "", fmt.Errorf("expected one installed file, but found %d", len(entries))
	}
	f, err := os.Open(filepath.Join(dir, entries[0].Name()))
	if err != nil {
		return "", err
	}
	defer f.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, f); err != nil {
		return "", err
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}
