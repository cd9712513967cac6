package swarm

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/fetch/yield"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/meter"
	"redflag/internal/net/ratelimits"
	"redflag/ratelimit"
)

// Limits holds the bandwidth limits and applies settings while the agent runs. Settings
// can only lower the machine's own limits.
type Limits struct {
	download, upload             *ratelimit.Bucket // for the link of the site
	insideDownload, insideUpload *ratelimit.Bucket // for a node inside the site: without the site's caps
	siteDownload, siteUpload     *ratelimit.Bucket // for agents of the same site
	ownDownload                  api.Rate
	ownUpload                    api.Rate
	ownDebug                     bool
	log                          hclog.Logger // the root logger, whose level is set
	meter                        *meter.Meter
	now                          func() time.Time
	applied, leased              backoff.Signal // report new settings, and a new share
	inflow                       inflow

	mu       sync.Mutex
	settings api.AgentSettings // the latest settings
	// share is this machine's share of its site's bandwidth. It is valid until shareEnds.
	share     api.Lease
	shareEnds time.Time
	visiting  bool      // the share is of caps that this machine's settings do not have
	passed    int64     // bytes over the link at the last call of needsLease
	crossed   time.Time // when that had last grown
	// otherTraffic is the bandwidth that other traffic on the link leaves.
	otherTraffic yield.RateLimits
	// allowed is the download limit without the yielding that happens by default.
	allowed api.Rate
	// slowed has the download limits of the package managers that are running.
	slowed []api.Rate
	speed  speed
}

// scheduleTick is how often the limits are computed and the speed is measured during a transfer.
const scheduleTick = time.Second

// LimitsConfig holds the machine's own limits.
type LimitsConfig struct {
	Download, Upload api.Rate
	// Debug logs debug messages whatever the settings say.
	Debug bool
	// Logger is the root logger of the process. Settings change its level.
	Logger hclog.Logger
	// Meter reports when a transfer begins. It is optional.
	Meter *meter.Meter
}

// NewLimits returns the machine's own limits, before any settings.
func NewLimits(cfg LimitsConfig) *Limits {
	return &Limits{
		download:       ratelimit.NewBucket(cfg.Download),
		upload:         ratelimit.NewBucket(cfg.Upload),
		insideDownload: ratelimit.NewBucket(cfg.Download), insideUpload: ratelimit.NewBucket(cfg.Upload),
		siteDownload: ratelimit.NewBucket(api.Unlimited), siteUpload: ratelimit.NewBucket(api.Unlimited),
		ownDownload: cfg.Download,
		allowed:     cfg.Download,
		ownUpload:   cfg.Upload,
		ownDebug:    cfg.Debug,
		log:         cfg.Logger,
		meter:       cfg.Meter,
		now:         time.Now,
	}
}

// Apply applies the settings of the cluster.
func (l *Limits) Apply(s api.AgentSettings) {
	l.mu.Lock()
	l.settings = s
	l.mu.Unlock()
	l.meter.SetNetworks(s.Settings().SiteNetworks())
	l.refresh(l.now())
	l.applied.Notify()
	telemetry.SetDebug(l.log, l.ownDebug || s.Debug)
	l.log.Info("settings applied", "settings_version", s.Version, "debug", l.ownDebug || s.Debug,
		"download_limit", l.download.Rate().String(), "upload_limit", l.upload.Rate().String())
}

// refresh computes the limits for the time now.
func (l *Limits) refresh(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l.settings.Settings()
	down, up := all.Schedule(api.SettingAgentSchedule).At(now)
	for _, rate := range l.slowed {
		down = down.Lower(rate)
	}
	var inside yield.RateLimits
	if l.yieldMode(now) == yield.Strict {
		inside = l.otherTraffic
	}
	l.insideDownload.SetRate(l.ownDownload.Lower(l.settings.DownloadLimit).Lower(down).Lower(inside.Down))
	l.insideUpload.SetRate(l.ownUpload.Lower(l.settings.UploadLimit).Lower(up).Lower(inside.Up))
	siteDown, siteUp := all.SiteCaps(now)
	l.allowed = l.insideDownload.Rate().Lower(l.siteShare(siteDown, l.share.Download, now))
	l.download.SetRate(l.allowed.Lower(l.otherTraffic.Down))
	l.upload.SetRate(l.insideUpload.Rate().Lower(l.siteShare(siteUp, l.share.Upload, now)))
	l.siteDownload.SetRate(all.Rate(api.SettingAgentSite).Lower(inside.Down))
	l.siteUpload.SetRate(all.Rate(api.SettingAgentSite).Lower(inside.Up))
}

// limit applies the limits to a connection with a node, an origin or an agent of another site.
func (l *Limits) limit(wire *ratelimit.Conn) {
	if l.meter.Crosses(wire) {
		ratelimits.RateLimits{Download: l.download, Upload: l.upload}.Limit(wire)
	} else {
		ratelimits.RateLimits{Download: l.insideDownload, Upload: l.insideUpload}.Limit(wire)
	}
}

// fetched returns the bytes of those connections so far.
func (l *Limits) fetched() (down, up int64) {
	return l.download.Passed() + l.insideDownload.Passed(), l.upload.Passed() + l.insideUpload.Passed()
}

// Slow lowers the download limit until release is called.
func (l *Limits) Slow(to api.Rate) (release func()) {
	l.mu.Lock()
	l.slowed = append(l.slowed, to)
	l.mu.Unlock()
	l.refresh(l.now())
	return func() {
		l.mu.Lock()
		i := slices.Index(l.slowed, to)
		l.slowed = slices.Delete(l.slowed, i, i+1)
		l.mu.Unlock()
		l.refresh(l.now())
	}
}

// Download returns the download limit that follows from the settings now.
func (l *Limits) Download() api.Rate {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.allowed
}

// Settings returns the latest settings of the cluster for this machine.
func (l *Limits) Settings() api.Settings {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.settings.Settings()
}

// Applied reports each change of Settings.
func (l *Limits) Applied() *backoff.Signal { return &l.applied }

// transferred returns the swarm's traffic so far, including protocol overhead.
func (l *Limits) transferred() yield.Bytes {
	down, up := l.fetched()
	return yield.Bytes{Down: down + l.siteDownload.Passed(), Up: up + l.siteUpload.Passed()}
}

// siteShare returns this machine's share of a site limit. Without a valid lease the share
// is minimal, because other agents may be using all of the bandwidth. The caller holds
// mu.
func (l *Limits) siteShare(budget, share api.Rate, now time.Time) api.Rate {
	switch {
	case budget == api.Unlimited && (!l.visiting || share == api.Unlimited):
		return api.Unlimited
	case now.After(l.shareEnds) || share == api.Unlimited:
		return ratelimit.TrickleOf(cmp.Or(budget, share))
	default:
		return share
	}
}

// leaseAhead is how long before the end of its lease a transfer asks for the next, at the latest.
const leaseAhead = 2 * time.Second

// needsLease reports whether bytes have crossed the link of a site with caps since the last call, and this
// machine's share is about to end.
func (l *Limits) needsLease(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.passed
	if l.passed = l.download.Passed() + l.upload.Passed(); l.passed == before {
		return false
	}
	l.crossed = now
	if now.Add(max(leaseAhead, time.Duration(l.share.For)/2)).Before(l.shareEnds) {
		return false
	}
	down, up := l.settings.Settings().SiteCaps(now)
	return l.visiting || down != api.Unlimited || up != api.Unlimited
}

// crosses reports whether this machine has used the link of its site in the last moments.
func (l *Limits) crosses(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return now.Sub(l.crossed) < leaseAhead
}

// setLease sets this machine's share of its site's bandwidth. The lease starts at the
// time of the request, so it ends here before it ends on the node.
func (l *Limits) setLease(share api.Lease, asked time.Time) {
	l.mu.Lock()
	l.share, l.shareEnds = share, asked.Add(time.Duration(share.For))
	down, up := l.settings.Settings().SiteCaps(asked)
	l.visiting = down == api.Unlimited && share.Download != api.Unlimited || up == api.Unlimited && share.Upload != api.Unlimited
	l.mu.Unlock()
	l.refresh(l.now())
	l.leased.Notify()
}

// noLease says that the site has no caps.
func (l *Limits) noLease() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.visiting = false
}

// Run follows the schedule and the end of the lease, even without a reachable node, and measures the speed of
// downloads, until ctx ends. Traffic wakes it, so a transfer has the right limits also after the machine was suspended.
func (l *Limits) Run(ctx context.Context) error {
	var down, up int64 // bytes at the last round
	var moved yield.Bytes
	var last time.Time
	rested := true
	for round := range backoff.Rounds(ctx, scheduleTick, &l.applied, &l.leased, l.meter.Traffic()) {
		now, before := l.now(), moved
		l.refresh(now)
		woken := rested && now.Sub(last) > 2*scheduleTick
		if !woken { // after a rest, the old counts are the start of the measurement
			downNow, upNow := l.fetched()
			if downNow-down > upNow-up { // otherwise these are the requests of peers
				l.inflow.record(arrival{last, now, downNow - down})
			}
			down, up = downNow, upNow
		}
		last = now
		moved = l.transferred()
		l.mu.Lock()
		l.speed.observe(reading{now, down})
		all, leased := l.settings.Settings(), !now.After(l.shareEnds)
		l.mu.Unlock()
		rested = !woken && moved == before && !leased
		if !rested {
			round.Again()
		} else if all.Get(api.SettingAgentSchedule) != "" || all.Get(api.SettingSiteSchedule) != "" {
			round.Within(backoff.ToNextMinute(now))
		}
	}
	return nil
}
