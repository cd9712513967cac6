package swarm

import (
	"context"
	"time"

	"redflag/agent/fetch/yield"
	"redflag/api"
)

// RunYield adapts the limits to other traffic on the link, until ctx ends.
func (s *Swarm) RunYield(ctx context.Context) error {
	link := s.cfg.Limits.yielding()
	link.Neighbours = s.fellows
	link.Probe = s.cfg.Nodes.Probe
	return yield.Run(ctx, link)
}

// fellows returns the number of neighbours that take part in this machine's downloads. Without a swarm
// that tells, all are assumed to.
func (s *Swarm) fellows() int {
	s.mu.Lock()
	sw := s.opened
	s.mu.Unlock()
	if sw == nil {
		return 0
	}
	connected, downloading := sw.Neighbours()
	if !downloading {
		return len(s.site.with(nil))
	}
	return max(connected, len(s.unreachable.list()))
}

// yielding returns the parts of a yield.Link that the limits know.
func (l *Limits) yielding() yield.Link {
	return yield.Link{
		Mode: func() yield.Mode {
			l.mu.Lock()
			defer l.mu.Unlock()
			return l.yieldMode(l.now())
		},
		Own: func(m yield.Mode) yield.Bytes {
			if m == yield.Strict {
				return l.transferred()
			}
			return yield.Bytes{Down: l.download.Passed()}
		},
		Traffic: l.meter.Traffic(), Delay: l.meter.Delay, Interface: yield.DefaultInterface, Set: l.setOtherTraffic,
	}
}

// yieldMode returns what yields. With a cap, an operator has already said how much of the link is for updates. The
// caller holds mu.
func (l *Limits) yieldMode(now time.Time) yield.Mode {
	all := l.settings.Settings()
	scheduled, _ := all.Schedule(api.SettingAgentSchedule).At(now)
	site, _ := all.SiteCaps(now)
	_, asked := all.Values[api.SettingAgentYield]
	switch {
	case !all.Bool(api.SettingAgentYield):
		return yield.Off
	case asked:
		return yield.Strict
	case l.ownDownload.Lower(l.settings.DownloadLimit).Lower(scheduled).Lower(site) != api.Unlimited:
		return yield.Off
	}
	return yield.Downloads
}

// setOtherTraffic sets the bandwidth that other traffic leaves.
func (l *Limits) setOtherTraffic(rateLimits yield.RateLimits) {
	l.mu.Lock()
	l.otherTraffic = rateLimits
	l.mu.Unlock()
	l.refresh(l.now())
}
