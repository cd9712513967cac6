package node

import (
	"context"
	"encoding/json"
	"os"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/node/replica"
)

// followSettings applies the replicated settings to this process as they change.
func (n *Node) followSettings(ctx context.Context) error {
	version := uint64(0)
	var applied rates
	for round := range n.replica.Rounds(ctx, replica.Settle) {
		s := n.replica.Settings()
		n.port.KeepConnections(s.Int(api.SettingPollConnections))
		n.port.Expect(int(s.Int(api.SettingPollBudget)) * 3 / 2) // allow for the extra polls of agents that were held back
		down, up := s.Schedule(api.SettingNodeSchedule).At(time.Now())
		want := rates{Upload: s.Rate(api.SettingNodeUpload).Lower(up), Download: s.Rate(api.SettingNodeDownload).Lower(down)}
		if s.Version != version || want != applied {
			version, applied = s.Version, want
			n.applyRateLimits(want)
			n.payloads.Swarm.LimitCopies(float64(s.Int(api.SettingNodeSeedRatio)) / 100)
			telemetry.SetDebug(n.log, n.cfg.Debug || s.Bool(api.SettingDebug))
		}
		if s.Get(api.SettingNodeSchedule) != "" {
			round.Within(backoff.ToNextMinute(time.Now()))
		}
	}
	return nil
}

// rates are this node's own caps. They are stored in caps.json, because after a start the
// swarm may serve peers before the node has received the replicated settings.
type rates struct {
	Upload   api.Rate `json:"upload"`
	Download api.Rate `json:"download"`
}

func (n *Node) applyRateLimits(c rates) {
	n.rateLimits.Upload.SetRate(c.Upload)
	n.rateLimits.Download.SetRate(c.Download)
	b, err := json.Marshal(c)
	if err == nil {
		err = durable.WriteFile(n.self.Path("caps.json"), b, 0o600)
	}
	if err != nil {
		n.log.Warn("caps.json not written", telemetry.KeyError, err)
	}
}

func (n *Node) restoreRateLimits() {
	var c rates
	if b, err := os.ReadFile(n.self.Path("caps.json")); err == nil && json.Unmarshal(b, &c) == nil {
		n.rateLimits.Upload.SetRate(c.Upload)
		n.rateLimits.Download.SetRate(c.Download)
	}
}
