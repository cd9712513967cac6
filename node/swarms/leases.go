package swarms

import (
	"context"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/node/replica"
	"redflag/node/sites"
)

// The caps of a site are divided among those who use its link: its machines, and a node inside it.

// ownLease is how long the share of this node lasts. It is renewed while machines have a share too.
const ownLease = 5 * time.Second

// lease returns the agent's share of the caps of its site, or nil if the site has no
// caps. The lease lasts longer than two announce intervals, so that one announce may get
// lost. Agents of one site may use different nodes: therefore each of these
// distributes an equal part of the caps. Agents that connect over loopback have no site, and share one budget.
func (t *Tracker) lease(a *forwardedAnnounce, interval time.Duration) *api.Lease {
	agent, ok := t.replica.State().Agent(a.ID)
	if !ok {
		return nil
	}
	now := time.Now()
	down, up := t.sites.RateLimits(&agent, now)
	if down == api.Unlimited && up == api.Unlimited {
		return nil
	}
	d := max(interval, renewalUnder(down)) * 5 / 2
	budget, nodes := a.Site, api.Rate(max(1, len(t.nodes.Fellows())))
	switch own := t.sites.Own(now); {
	case a.Site == "", own.Name != a.Site, own.Download == api.Unlimited && own.Upload == api.Unlimited:
		down, up = down/nodes, up/nodes
	case a.Crosses:
		down, up = own.Download, own.Upload
		t.takeShare(own, now)
		defer t.shared.Notify()
	default: // it fetches from this node, and says so before it uses much of the link itself
		budget += " inside"
	}
	return &api.Lease{
		Download: t.siteDownload.Lease(budget, a.ID, down, d, now),
		Upload:   t.siteUpload.Lease(budget, a.ID, up, d, now),
		For:      api.Duration(d),
	}
}

// renewalUnder returns how often machines renew their shares of a cap at most, so that little of it goes to that.
// A newcomer waits as long for its share.
func renewalUnder(limit api.Rate) time.Duration {
	const bytes, longest = 160 << 10, 8 * time.Second
	if limit == api.Unlimited {
		return 0
	}
	return min(time.Duration(bytes/limit.BytesPerSecond()*float64(time.Second)), longest)
}

// takeShare gives this node its share of the caps of its site, and reports whether that is all of them.
func (t *Tracker) takeShare(own sites.Own, now time.Time) (all bool) {
	self := "node:" + t.replica.ID
	down := t.siteDownload.Lease(own.Name, self, own.Download, ownLease, now)
	up := t.siteUpload.Lease(own.Name, self, own.Upload, ownLease, now)
	t.rateLimits.LinkDownload.SetRate(down)
	t.rateLimits.LinkUpload.SetRate(up)
	return down == own.Download && up == own.Upload
}

// FollowSite applies the caps and the networks of the site that this node is in, until ctx ends.
func (t *Tracker) FollowSite(ctx context.Context) error {
	for round := range t.replica.Rounds(ctx, replica.Settle, t.sites.Changes(), &t.shared) {
		now := time.Now()
		own := t.sites.Own(now)
		t.meter.SetNetworks(own.Networks)
		if !t.takeShare(own, now) {
			round.Within(time.Second)
		} else if own.Scheduled {
			round.Within(backoff.ToNextMinute(now))
		}
	}
	return nil
}
