package metrics

import (
	"context"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/node/conditions"
	"redflag/node/health"
	"redflag/node/logs"
	"redflag/node/mirror"
	"redflag/node/nodes"
	"redflag/node/patching/compliance"
	"redflag/node/payloads"
	"redflag/node/presence"
	"redflag/node/replica"
	"redflag/node/swarms"
	"redflag/node/web"
	"redflag/ratelimit"
)

// Parts contains the parts of a node whose values are read at each scrape.
type Parts struct {
	Replica          *replica.Replica
	Nodes            *nodes.Nodes
	Payloads         *payloads.Store
	Swarms           *swarms.Tracker
	Mirror           *mirror.Mirror
	Presence         *presence.Registry
	Health           *health.Monitor
	Logs             *logs.Logs
	Compliance       *compliance.Compliance
	Conditions       *conditions.Conditions
	Usages           func() []api.Site
	Upload, Download *ratelimit.Bucket // the node's caps
	StartedAt        time.Time
	Clock            func() time.Time
}

// Follow adds the values of the parts to the metrics. It must be called once, before Run.
func (m *Metrics) Follow(p Parts) {
	m.parts = p
	m.registry.MustRegister(stateCollector{p, m}, &siteCollector{usages: p.Usages})
}

// stateCollector reads the values of the parts at each scrape.
type stateCollector struct {
	Parts
	m *Metrics
}

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("redflag_"+name, help, labels, nil)
}

var (
	descBuild          = desc("build_info", "Always 1. The labels identify the node and its version.", "node", "region", "version")
	descHealth         = desc("health_check_status", "Status of a health check: 0 ok, 1 warn, 2 critical.", "check")
	descLeader         = desc("raft_leader", "1 on the leader, else 0.")
	descCoord          = desc("region_coordinator", "1 on the node that fetches payloads from other regions for its own region, else 0.")
	descTerm           = desc("raft_term", "Term of the Raft log.")
	descCommit         = desc("raft_commit_index", "Index up to which the log is known to be committed.")
	descApplied        = desc("raft_applied_index", "Index up to which this node has applied the log.")
	descVoters         = desc("raft_voters", "Number of voters in the Raft configuration.")
	descStale          = desc("raft_staleness_seconds", "Time since this node last applied a tick of the leader; up to 12 s is normal, and 0 on the only node of a cluster.")
	descSlowest        = desc("raft_slowest_apply_seconds", "Longest time that applying one log entry has taken since the start.")
	descQueued         = desc("queue_waiting_reports", "Reports and leases of agents that wait on this node to be written to the log.")
	descCommands       = desc("queue_commands", "Commands of running rollouts, by state. The same on every node.", "state")
	descOldest         = desc("queue_oldest_pending_seconds", "Age of the oldest running rollout with pending commands; 0 if there is none.")
	descAgents         = desc("agents_enrolled", "Enrolled agents, by region. The same on every node.", "region")
	descPolling        = desc("agents_polling", "Agents that polled this node recently, by region and activity.", "region", "activity")
	descReadiness      = desc("agents_readiness", "Agents that polled this node recently, by the readiness of their machine: ready, blocked by its own policy, or degraded.", "readiness")
	descRateLimit      = desc("cap_bytes_per_second", "This node's rate limit for swarm traffic; +Inf without a limit.", "direction")
	descWire           = desc("wire_bytes_total", "Bytes of swarm traffic that count against this node's rate limits, headers included. Its rate divided by redflag_cap_bytes_per_second is the used share of a limit.", "direction")
	descWAN            = desc("wan_bytes_total", "Payload bytes that this node has received from other regions.")
	descPlainSent      = desc("plain_sent_bytes_total", "Payload bytes that this node has sent to standard BitTorrent clients.")
	descPlainPeers     = desc("plain_peers", "Standard BitTorrent clients that are connected to this node.")
	descPlainAnnounces = desc("plain_announces_total", "Announces of standard BitTorrent clients that this node has answered.")
	descPlainRefused   = desc("plain_refused_total", "Connections and announces of standard BitTorrent clients that this node has refused.")
	descSiteBytes      = desc("site_link_bytes", "Payload bytes that crossed the links of sites with several agents, as reported to this node in the last ten minutes. The direction is down, up, or copy (the size of one copy for each site). The ratio of down to copy should stay near 1.", "direction")
	descSites          = desc("sites_over_copies", "Sites with several agents whose link carried more than 1.3 copies of a payload, in the last ten minutes; redflag swarm show says why.")
	descSeeding        = desc("payloads_seeding", "Complete payloads that this node seeds.")
	descMissing        = desc("payloads_missing", "Published payloads that this node should have but has not completed.")
	descPayloads       = desc("payload_bytes", "Size of all payloads that are complete or being fetched.")
	descQuota          = desc("payload_quota_bytes", "The setting node.cache_quota; +Inf without a quota.")
	descOver           = desc("payload_over_quota_bytes", "Payload bytes over the quota that cannot be evicted.")
	descEvicted        = desc("payloads_evicted_total", "Payloads that this node has evicted since the start to keep its quota.")
	descChecked        = desc("payload_checked_bytes_total", "Payload bytes that this node has hashed again since the start, because the files had changed on disk.")
	descMirrorBytes    = desc("mirror_bytes", "Size of the operating system packages on this node.")
	descMirrorRequests = desc("mirror_requests_total", "Requests for packages, by result: hit for packages that this node already had, else miss.", "result")
	descMirrorReceived = desc("mirror_received_bytes_total", "Package bytes that this node received, by source: origin, region for nodes of other regions, node for those of its own.", "source")
	descMirrorAgents   = desc("mirror_agent_bytes_total", "Package bytes that agents received, as they report to this node, by source: peer or node.", "source")
	descMirrorRefused  = desc("mirror_refused_total", "Packages that package managers fetched by themselves, because the mesh could not provide them, as agents report to this node.")
	descDiskFree       = desc("disk_free_bytes", "Free space on the disk of the data directory.")
	descFsync          = desc("disk_sync_seconds", "Duration of the last small write with fsync.")
	descLogsLost       = desc("log_lines_lost_total", "Log lines of this node that were dropped before they were stored, since the start.")
	descLogStore       = desc("log_store_bytes", "Size of the log store.")
)

var stateDescs = []*prometheus.Desc{
	descBuild, descHealth, descLeader, descCoord, descTerm, descCommit, descApplied, descVoters, descStale, descSlowest,
	descQueued, descCommands, descOldest, descAgents, descPolling, descReadiness, descRateLimit, descWire, descWAN,
	descPlainSent, descPlainPeers, descPlainAnnounces, descPlainRefused, descSiteBytes, descSites, descSeeding, descMissing, descChecked, descPayloads,
	descQuota, descOver, descEvicted, descMirrorBytes, descMirrorRequests, descMirrorReceived, descMirrorAgents, descMirrorRefused, descDiskFree, descFsync, descLogsLost, descLogStore,
	descEvents, descEventAgents, descCompliance, descConditions,
}

// Describe implements prometheus.Collector.
func (c stateCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range stateDescs {
		out <- d
	}
}

// gauges sends values to a scrape.
type gauges struct{ out chan<- prometheus.Metric }

func (g gauges) set(d *prometheus.Desc, v float64, labels ...string) {
	g.out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
}

func (g gauges) total(d *prometheus.Desc, v float64, labels ...string) {
	g.out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, v, labels...)
}

// Collect implements prometheus.Collector.
func (c stateCollector) Collect(out chan<- prometheus.Metric) {
	g := gauges{out}
	g.set(descBuild, 1, c.Replica.ID, c.Replica.Region, c.Replica.Version)
	c.collectRaft(g)
	c.collectQueue(g)
	c.collectAgents(g)
	c.collectSwarm(g)
	c.collectMirror(g)
	c.collectHealth(g)
	c.collectEvents(g)
	c.collectCompliance(g)
	c.collectConditions(g)
}

func (c stateCollector) collectRaft(g gauges) {
	st := c.Replica.Cluster.Status()
	leads := 0.0
	if st.LeaderID == c.Replica.ID {
		leads = 1
	}
	g.set(descLeader, leads)
	g.set(descCoord, float64(web.Btoi(c.Nodes.ActingCoordinator(c.Replica.Region, c.Nodes.Members()) == c.Replica.ID)))
	g.set(descTerm, float64(st.Term))
	g.set(descCommit, float64(st.CommitIndex))
	g.set(descApplied, float64(st.AppliedIndex))
	g.set(descVoters, float64(len(st.Voters)))
	g.set(descSlowest, st.SlowestApply.Seconds())
	g.set(descStale, min(c.Replica.Cluster.Stale(), time.Since(c.StartedAt)).Seconds())
	g.set(descQueued, float64(c.Replica.Cluster.QueueDepth()))
}

func (c stateCollector) collectQueue(g gauges) {
	counts := map[api.State]int{}
	var oldest time.Time
	for _, r := range c.Replica.State().Rollouts() {
		if !r.GoesOn() {
			continue
		}
		for s, c := range r.Counts {
			counts[s] += c
		}
		if r.Counts[api.StatePending] > 0 && (oldest.IsZero() || r.CreatedAt.Before(oldest)) {
			oldest = r.CreatedAt
		}
	}
	for _, s := range api.States {
		g.set(descCommands, float64(counts[s]), string(s))
	}
	age := 0.0
	if !oldest.IsZero() {
		age = max(0, c.Clock().Sub(oldest).Seconds())
	}
	g.set(descOldest, age)
}

func (c stateCollector) collectAgents(g gauges) {
	enrolled := map[string]int{}
	for region, count := range c.Replica.CountAgents(api.Selector{All: true}) {
		enrolled[c.m.region(region)] += count
	}
	for region, count := range enrolled {
		g.set(descAgents, float64(count), region)
	}
	type key struct{ region, activity string }
	polling := map[key]int{}
	for region, activities := range c.Presence.CountHere(api.Selector{All: true}) {
		for activity, count := range activities {
			polling[key{c.m.region(region), knownActivity(activity)}] += count
		}
	}
	for k, count := range polling {
		g.set(descPolling, float64(count), k.region, k.activity)
	}
	ready := map[string]int{"ready": 0, "blocked": 0, "degraded": 0}
	for _, p := range c.Presence.Polls() {
		ready[readinessOf(p.Readiness)]++
	}
	for readiness, count := range ready {
		g.set(descReadiness, float64(count), readiness)
	}
}

// knownActivity returns the label value of an activity. Agents may report any text:
// unknown ones become "other".
func knownActivity(a api.Activity) string {
	switch a {
	case api.ActivityIdle, api.ActivityDownloading, api.ActivityInstalling, api.ActivityFailing, api.ActivityDegraded:
		return string(a)
	default:
		return api.MetricOther
	}
}

func readinessOf(r *api.Readiness) string {
	switch {
	case r == nil:
		return "ready"
	case r.Degraded != "":
		return "degraded"
	case len(r.Blocked) > 0:
		return "blocked"
	default:
		return "ready"
	}
}

func (c stateCollector) collectSwarm(g gauges) {
	g.set(descRateLimit, rateLimitValue(c.Upload.Rate()), "upload")
	g.set(descRateLimit, rateLimitValue(c.Download.Rate()), "download")
	g.total(descWire, float64(c.Upload.Passed()), "upload")
	g.total(descWire, float64(c.Download.Passed()), "download")
	var wan int64
	for _, b := range c.Payloads.WanBytes() {
		wan += b
	}
	g.total(descWAN, float64(wan))
	sites := c.Swarms.Crossings(c.Clock())
	g.set(descSiteBytes, float64(sites.Copies), "copy")
	g.set(descSiteBytes, float64(sites.Down), "down")
	g.set(descSiteBytes, float64(sites.Up), "up")
	g.set(descSites, float64(sites.Warned))
	clients := c.Payloads.PlainStats()
	g.total(descPlainSent, float64(clients.Sent))
	g.set(descPlainPeers, float64(clients.Peers))
	g.total(descPlainAnnounces, float64(clients.Announces))
	g.total(descPlainRefused, float64(clients.Refused))
	g.set(descSeeding, float64(c.Payloads.Swarm.CountComplete()))
	g.set(descMissing, float64(c.Payloads.Incomplete()))
	quota, over, evicted := c.Payloads.CacheState()
	g.set(descPayloads, float64(c.Payloads.BytesHere()))
	limit := math.Inf(1)
	if quota > 0 {
		limit = float64(quota)
	}
	g.set(descQuota, limit)
	g.set(descOver, float64(over))
	g.total(descEvicted, float64(evicted))
	g.total(descChecked, float64(c.Payloads.Swarm.RecheckedBytes()))
}

func (c stateCollector) collectMirror(g gauges) {
	s := c.Mirror.State()
	g.set(descMirrorBytes, float64(s.Bytes))
	g.total(descMirrorRequests, float64(s.Hits), "hit")
	g.total(descMirrorRequests, float64(s.Requests-s.Hits), "miss")
	g.total(descMirrorReceived, float64(s.FromOrigins), "origin")
	g.total(descMirrorReceived, float64(s.FromRegions), "region")
	g.total(descMirrorReceived, float64(s.FromNodes), "node")
	g.total(descMirrorAgents, float64(s.Agents.FromPeers), "peer")
	g.total(descMirrorAgents, float64(s.Agents.FromNodes), "node")
	g.total(descMirrorRefused, float64(s.Agents.Refused))
}

func (c stateCollector) collectHealth(g gauges) {
	checks, fsync := c.Health.Last()
	for _, check := range checks {
		g.set(descHealth, statusValue(check.Status), check.Name)
	}
	g.set(descFsync, fsync.Seconds())
	if free, _, err := durable.DiskSpace(c.Replica.DataDir); err == nil {
		g.set(descDiskFree, float64(free))
	}
	g.total(descLogsLost, float64(c.Logs.Dropped()))
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if size, err := c.Logs.Size(ctx); err == nil {
		g.set(descLogStore, float64(size))
	}
}

// statusValue returns the number for a health status: the higher, the worse.
func statusValue(s api.Status) float64 {
	switch s {
	case api.StatusOK:
		return 0
	case api.StatusWarn:
		return 1
	default:
		return 2
	}
}

func rateLimitValue(r api.Rate) float64 {
	if r == api.Unlimited {
		return math.Inf(1)
	}
	return float64(r.BytesPerSecond())
}
