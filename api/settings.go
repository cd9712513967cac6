package api

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"
)

// SettingType is the type of a setting's value.
type SettingType string

// The types of settings.
const (
	SettingBool     SettingType = "bool"
	SettingDuration SettingType = "duration"
	SettingRate     SettingType = "rate"
	SettingBytes    SettingType = "bytes"
	SettingInt      SettingType = "int"
	SettingText     SettingType = "text"
)

// SettingKey is the name of a replicated setting.
type SettingKey string

// The known settings. SettingSpecs describes each.
const (
	SettingDebug           SettingKey = "debug"
	SettingPollIdle        SettingKey = "poll.idle"
	SettingPollPending     SettingKey = "poll.pending"
	SettingPollDownloading SettingKey = "poll.downloading"
	SettingPollInstalling  SettingKey = "poll.installing"
	SettingPollFailing     SettingKey = "poll.failing"
	SettingPollDegraded    SettingKey = "poll.degraded"
	SettingPollBudget      SettingKey = "poll.budget"
	SettingPollConnections SettingKey = "poll.connections"
	SettingEnrolBudget     SettingKey = "enrol.budget"
	SettingHistoryAge      SettingKey = "history.age"
	SettingAuditAge        SettingKey = "audit.age"
	SettingHistoryPerAgent SettingKey = "history.per_agent"
	SettingArchiveSize     SettingKey = "history.archive_size"
	SettingWindows         SettingKey = "maintenance.windows"
	SettingFreeze          SettingKey = "maintenance.freeze"
	SettingAgentDownload   SettingKey = "agent.download_limit"
	SettingAgentUpload     SettingKey = "agent.upload_limit"
	SettingNodeUpload      SettingKey = "node.upload_limit"
	SettingNodeDownload    SettingKey = "node.download_limit"
	SettingAgentSite       SettingKey = "agent.site_limit"
	SettingAgentYield      SettingKey = "agent.yield"
	SettingSiteDownload    SettingKey = "site.download_limit"
	SettingSiteUpload      SettingKey = "site.upload_limit"
	SettingSiteSchedule    SettingKey = "site.schedule"
	SettingSiteShareUplink SettingKey = "site.share_uplink"
	SettingAgentSchedule   SettingKey = "agent.schedule"
	SettingNodeSchedule    SettingKey = "node.schedule"
	SettingPayloadMax      SettingKey = "payload.max_size"
	SettingSwarmPlain      SettingKey = "swarm.plain"
	SettingPublishLevel    SettingKey = "publish.zstd_level"
	SettingPublishDeltas   SettingKey = "publish.deltas"
	SettingNodeRanges      SettingKey = "node.payload_ranges"
	SettingNodeCacheQuota  SettingKey = "node.cache_quota"
	SettingFallbackAfter   SettingKey = "agent.fallback_after"
	SettingFallbackRate    SettingKey = "agent.fallback_rate"
	SettingNodeSeedRatio   SettingKey = "node.seed_ratio"
	SettingSeedRatio       SettingKey = "agent.seed_ratio"
	SettingSeedTime        SettingKey = "agent.seed_time"
	SettingSeedQuota       SettingKey = "agent.seed_quota"
	SettingSeedMetered     SettingKey = "agent.seed_metered"
	SettingPromoteAfter    SettingKey = "cluster.promote_after"
	SettingLeaderRegion    SettingKey = "cluster.leader_region"
	SettingLeaderAfter     SettingKey = "cluster.leader_after"
	SettingLeaderPause     SettingKey = "cluster.leader_pause"
	SettingRemoveDeadAfter SettingKey = "cluster.remove_dead_after"
	SettingMinVoters       SettingKey = "cluster.min_voters"
	SettingOfflineAfter    SettingKey = "rollout.offline_after"
	SettingSoak            SettingKey = "rollout.soak"
	SettingLostAfter       SettingKey = "rollout.lost_after"
	SettingOutageWait      SettingKey = "rollout.outage_wait"
	SettingCertificateLife SettingKey = "trust.certificate_life"
	SettingMirrorOrigins   SettingKey = "mirror.origins"
	SettingMirrorArchives  SettingKey = "mirror.archives"
	SettingMirrorRegions   SettingKey = "mirror.other_regions"
	SettingChangelogs      SettingKey = "mirror.changelogs"
	SettingSecuritySources SettingKey = "patches.security_sources"
	SettingNodeMirror      SettingKey = "node.mirror_quota"
	SettingAgentMirror     SettingKey = "agent.mirror_quota"
	SettingAgentPackages   SettingKey = "agent.packages"
	SettingAgentScan       SettingKey = "agent.scan_interval"
	SettingAgentTags       SettingKey = "agent.remembered_tags"
	SettingAgentDeltas     SettingKey = "agent.deltas"
)

// SettingScope says to what a setting applies, and therefore on which layers it can
// be set.
type SettingScope string

// The scopes of a setting.
const (
	// ScopeCluster settings have one value for the whole cluster.
	ScopeCluster SettingScope = "cluster"
	// ScopeRegion settings can differ by region.
	ScopeRegion SettingScope = "region"
	// ScopeNode settings can differ by region and by node.
	ScopeNode SettingScope = "node"
	// ScopeAgent settings can differ by region, by label and by agent.
	ScopeAgent SettingScope = "agent"
	// ScopeEvery settings apply to nodes and to agents, and can differ on every
	// layer.
	ScopeEvery SettingScope = "every"
)

// The settings of the health checks, and the values that the checks compare with.
const (
	SettingClusterRaftTimeout SettingKey = "cluster.raft_timeout"
	SettingHealthDiskFree     SettingKey = "health.disk.min_free"
	SettingHealthFsync        SettingKey = "health.disk.max_fsync"
	SettingHealthClock        SettingKey = "health.clock.max_skew"
	SettingHealthExpiry       SettingKey = "health.certificates.warn_before"
	SettingHealthBackup       SettingKey = "health.backup.max_age"
	SettingHealthRaftLag      SettingKey = "health.raft.max_lag"
	SettingHealthPending      SettingKey = "health.queue.max_pending"
	SettingHealthFailing      SettingKey = "health.queue.max_failing_percent"
)

// The settings of the logs.
const (
	SettingLogRate           SettingKey = "log.agent_rate"
	SettingLogSpool          SettingKey = "log.spool_max"
	SettingLogRetentionAge   SettingKey = "log.retention_age"
	SettingLogRetentionBytes SettingKey = "log.retention_bytes"
)

var logSpecs = []SettingSpec{
	{Key: SettingLogRate, Type: SettingRate, Default: "256kbit", Min: "8kbit", Scope: ScopeAgent, Description: "bandwidth for an agent's log uploads"},
	{Key: SettingLogSpool, Type: SettingBytes, Default: "32MiB", Min: "1MiB", Max: "100GiB", Scope: ScopeEvery, Description: "disk for log lines that are not uploaded yet; beyond it the oldest are dropped"},
	{Key: SettingLogRetentionAge, Type: SettingDuration, Default: "168h", Min: "1m", Max: "8784h", Scope: ScopeNode, Description: "how long a node keeps log lines"},
	{Key: SettingLogRetentionBytes, Type: SettingBytes, Default: "1GiB", Min: "16MiB", Max: "10TiB", Scope: ScopeNode, Description: "disk for a node's log store; beyond it the oldest lines are deleted"},
}

// HealthChecks lists the health checks of a node in display order. HealthSwitch is
// the setting that turns one off.
var HealthChecks = []string{"raft", "gossip", "disk", "files", "clock", "certificates", "version", "config", "swarm", "queue", "rollouts", "agents", "patches", "regions", "logs", "address", "origins", "backup", "notifiers"}

// HealthSwitch returns the setting that turns a health check on or off.
func HealthSwitch(check string) SettingKey { return SettingKey("health." + check + ".enabled") }

func healthSpecs() []SettingSpec {
	specs := []SettingSpec{
		{Key: SettingClusterRaftTimeout, Type: SettingDuration, Default: "0s", Max: "1m", Scope: ScopeCluster, Description: "value of --raft-timeout that every node must have; a node with another value refuses to start; 0s allows any"},
		{Key: SettingHealthDiskFree, Type: SettingBytes, Default: "256MiB", Min: "1MiB", Max: "1TiB", Scope: ScopeNode, Description: "free disk below which a node is critical; it warns below four times as much"},
		{Key: SettingHealthFsync, Type: SettingDuration, Default: "500ms", Min: "1ms", Max: "1m", Scope: ScopeNode, Description: "a node warns if two of its last three synced writes took longer than this"},
		{Key: SettingHealthClock, Type: SettingDuration, Default: "1s", Min: "1ms", Max: "1h", Scope: ScopeNode, Description: "clock skew against the majority of nodes above which a node warns; it is critical at ten times as much"},
		{Key: SettingHealthExpiry, Type: SettingDuration, Default: "720h", Min: "1h", Max: "8784h", Scope: ScopeNode, Description: "how long before a certificate or offline-signed metadata expires a node warns"},
		{Key: SettingHealthBackup, Type: SettingDuration, Default: "48h", Min: "1s", Max: "8784h", Scope: ScopeCluster, Description: "age of the last backup above which nodes warn, once redflag backup has made one"},
		{Key: SettingHealthRaftLag, Type: SettingInt, Default: "1000", Min: "1", Max: "1000000000", Unit: "log entries", Scope: ScopeNode, Description: "number of entries behind the leader above which a node warns"},
		{Key: SettingHealthPending, Type: SettingDuration, Default: "1h", Min: "1s", Max: "8784h", Scope: ScopeCluster, Description: "how long a rollout may make no progress before nodes warn; offline agents and closed maintenance windows do not count"},
		{Key: SettingHealthFailing, Type: SettingInt, Default: "10", Min: "0", Max: "100", Unit: "percent", Scope: ScopeCluster, Description: "percentage of failed commands in a running rollout above which nodes warn"},
	}
	for _, name := range HealthChecks {
		specs = append(specs, SettingSpec{
			Key: HealthSwitch(name), Type: SettingBool, Default: "true", Scope: ScopeNode, Description: "whether the health check " + name + " runs",
		})
	}
	return append(specs, logSpecs...)
}

// SettingSpec describes a setting: its type, default, range and effect.
type SettingSpec struct {
	Key         SettingKey   `json:"key"`
	Type        SettingType  `json:"type"`
	Default     string       `json:"default"`       // the value if no layer sets one
	Min         string       `json:"min,omitempty"` // the lowest allowed value
	Max         string       `json:"max,omitempty"` // the highest allowed value
	Scope       SettingScope `json:"scope"`
	Description string       `json:"description"` // the effect
	// Unit says how to write a value.
	Unit string `json:"unit"`
	// Check validates the values of a SettingText; nil accepts any.
	Check func(value string) error `json:"-"`
}

// SettingSpecs describes all settings, in display order.
var SettingSpecs = withUnits(append([]SettingSpec{
	{Key: SettingDebug, Type: SettingBool, Default: "false", Scope: ScopeEvery, Description: "whether nodes and agents log debug lines"},
	{Key: SettingPollIdle, Type: SettingDuration, Default: "60s", Min: "1s", Max: "24h", Scope: ScopeAgent, Description: "poll interval of an agent with nothing to do"},
	{Key: SettingPollPending, Type: SettingDuration, Default: "5s", Min: "100ms", Max: "1h", Scope: ScopeAgent, Description: "poll interval when a command waits for the agent"},
	{Key: SettingPollDownloading, Type: SettingDuration, Default: "10s", Min: "100ms", Max: "1h", Scope: ScopeAgent, Description: "poll interval while an agent downloads"},
	{Key: SettingPollInstalling, Type: SettingDuration, Default: "5s", Min: "100ms", Max: "1h", Scope: ScopeAgent, Description: "poll interval while an agent installs"},
	{Key: SettingPollFailing, Type: SettingDuration, Default: "10s", Min: "100ms", Max: "1h", Scope: ScopeAgent, Description: "poll interval of an agent whose last command failed; it doubles up to poll.idle"},
	{Key: SettingPollDegraded, Type: SettingDuration, Default: "60s", Min: "1s", Max: "24h", Scope: ScopeAgent, Description: "poll interval of an agent whose machine cannot do its work"},
	{Key: SettingPollBudget, Type: SettingInt, Default: "1000", Min: "1", Max: "100000", Scope: ScopeNode, Unit: "polls per second", Description: "maximum poll rate that a node plans for; it lengthens the poll intervals of its agents to stay below this rate and below its measured capacity"},
	{Key: SettingPollConnections, Type: SettingInt, Default: "10000", Min: "0", Max: "1000000", Scope: ScopeNode, Unit: "connections", Description: "agent connections that a node keeps open between polls, at tens of KB each, and some more for agents that are working on a command; the other agents reconnect and resume their TLS session"},
	{Key: SettingEnrolBudget, Type: SettingInt, Default: "200", Min: "1", Max: "10000", Scope: ScopeNode, Unit: "enrolments per second", Description: "requests to enrol or to renew an expired certificate that a node handles"},
	{Key: SettingHistoryAge, Type: SettingDuration, Default: "2160h", Min: "1h", Max: "87600h", Scope: ScopeCluster, Description: "how long finished commands stay in the replicated state, and changes in the history of a machine"},
	{Key: SettingHistoryPerAgent, Type: SettingInt, Default: "100", Min: "1", Max: "10000", Scope: ScopeCluster, Description: "how many finished commands of each agent stay in the replicated state"},
	{Key: SettingAuditAge, Type: SettingDuration, Default: "8760h", Min: "720h", Max: "87600h", Scope: ScopeCluster, Description: "how long the audit log keeps a record, within 256 MiB"},
	{Key: SettingArchiveSize, Type: SettingBytes, Default: "256MiB", Min: "16MiB", Max: "1TiB", Scope: ScopeNode, Description: "disk for archived commands on a node"},
	{Key: SettingWindows, Type: SettingText, Unit: unitOfWindows, Check: checkWindows, Scope: ScopeAgent, Description: "when commands that change a machine may run on it; if their rollout has windows too, both must be open; empty for always"},
	{Key: SettingFreeze, Type: SettingText, Unit: unitOfFreeze, Check: checkFreezes, Scope: ScopeAgent, Description: "days on which only rollbacks and urgent rollouts may change a machine; the values of all layers add up, and exempt (in JSON: a lone ;) drops those of wider layers"},
	{Key: SettingAgentDownload, Type: SettingRate, Default: "unlimited", Min: "64kbit", Scope: ScopeAgent, Description: "swarm download rate limit of each agent, on the wire"},
	{Key: SettingAgentUpload, Type: SettingRate, Default: "unlimited", Min: "64kbit", Scope: ScopeAgent, Description: "swarm upload rate limit of each agent, on the wire"},
	{Key: SettingNodeUpload, Type: SettingRate, Default: "unlimited", Min: "64kbit", Scope: ScopeNode, Description: "swarm upload rate limit of each node, on the wire"},
	{Key: SettingNodeDownload, Type: SettingRate, Default: "unlimited", Min: "64kbit", Scope: ScopeNode, Description: "swarm download rate limit of each node, on the wire"},
	{Key: SettingAgentSite, Type: SettingRate, Default: "unlimited", Min: "64kbit", Scope: ScopeAgent, Description: "swarm rate limit of each agent, in each direction, for traffic with agents of its own site; the other limits do not count that traffic"},
	{Key: SettingAgentYield, Type: SettingBool, Default: "true", Scope: ScopeAgent, Description: "whether transfers slow down for other traffic. While this is not set, downloads without a rate limit do so when the delay of the site's link grows. If you set it to true, all transfers do, at a shorter delay, and also when other traffic fills the network interface"},
	{Key: SettingSiteDownload, Type: SettingRate, Default: "unlimited", Min: "64kbit", Scope: ScopeAgent, Description: "swarm download rate limit of each site, shared by its active agents and its nodes"},
	{Key: SettingSiteUpload, Type: SettingRate, Default: "unlimited", Min: "64kbit", Scope: ScopeAgent, Description: "swarm upload rate limit of each site, shared by its active agents and its nodes"},
	{Key: SettingSiteMonthlyLimit, Type: SettingBytes, Default: "0B", Max: "1024TiB", Scope: ScopeAgent, Description: "monthly data cap of each site, for one billing period, both directions together; downloads that do not fit wait; the lowest value among a site's machines applies; unlimited for none"},
	{Key: SettingSiteBillingDay, Type: SettingInt, Default: "1", Min: "1", Max: "31", Unit: "day of the month", Scope: ScopeAgent, Description: "day on which the billing period of a site begins, at 00:00 UTC; in a shorter month its last day"},
	{Key: SettingSiteByLabel, Type: SettingBool, Default: "false", Scope: ScopeAgent, Description: "whether the label site alone says where a machine is, whatever its router; for a site of several routed networks behind one link"},
	{Key: SettingSiteNetworks, Type: SettingText, Unit: unitOfNetworks, Check: checkNetworks, Scope: ScopeAgent, Description: "the networks of a site that reach each other without its link, such as VLANs; traffic between them does not count towards its data usage, rate limits or data cap"},
	{Key: SettingSiteShareUplink, Type: SettingBool, Default: "false", Scope: ScopeAgent, Description: "whether a site of several machines exchanges pieces with other sites while its node is at node.upload_limit; for wide uplinks, never used on metered ones"},
	{Key: SettingSiteSchedule, Type: SettingText, Unit: unitOfSchedule, Check: checkSchedule, Scope: ScopeAgent, Description: "swarm rate limits of each site by the hour, shared by its active agents and its nodes; the stricter of these and the fixed limits applies"},
	{Key: SettingAgentSchedule, Type: SettingText, Unit: unitOfSchedule, Check: checkSchedule, Scope: ScopeAgent, Description: "swarm rate limits of each agent by the hour; the stricter of these and the fixed limits applies"},
	{Key: SettingNodeSchedule, Type: SettingText, Unit: unitOfSchedule, Check: checkSchedule, Scope: ScopeNode, Description: "swarm rate limits of each node by the hour; the stricter of these and the fixed limits applies"},
	{Key: SettingPayloadMax, Type: SettingBytes, Default: "16GiB", Min: "1KiB", Max: "1TiB", Scope: ScopeCluster, Description: "largest payload that may be published"},
	{Key: SettingSwarmPlain, Type: SettingBool, Default: "false", Scope: ScopeCluster, Description: "whether nodes with --plain-listen serve payloads to standard BitTorrent clients: to anyone, without TLS"},
	{Key: SettingPublishLevel, Type: SettingInt, Default: "3", Min: "0", Max: "22", Scope: ScopeCluster, Description: "zstd level with which redflag publish compresses payloads and deltas; 0 for no compression"},
	{Key: SettingPublishDeltas, Type: SettingInt, Default: "1", Min: "0", Max: "32", Scope: ScopeCluster, Unit: "versions", Description: "number of previous versions from which redflag publish makes deltas, if these are smaller than the payload"},
	{Key: SettingNodeRanges, Type: SettingInt, Default: "16", Min: "0", Max: "10000", Scope: ScopeNode, Unit: "requests", Description: "concurrent HTTPS requests for payload ranges that a node serves to agents whose swarm is too slow; 0 for none"},
	{Key: SettingNodeCacheQuota, Type: SettingBytes, Default: "0B", Max: "1024TiB", Scope: ScopeNode, Description: "disk for payloads on a node; beyond it the least recently used are deleted, except those that a rollout needs and those that no other node has; 0 for no limit"},
	{Key: SettingFallbackAfter, Type: SettingDuration, Default: "15s", Min: "0s", Max: "24h", Scope: ScopeAgent, Description: "how long the swarm may be slower than agent.fallback_rate before an agent also fetches from its node over HTTPS; 0s for never"},
	{Key: SettingFallbackRate, Type: SettingRate, Default: "256kbit", Min: "8kbit", Max: "1gbit", Scope: ScopeAgent, Description: "download rate below which an agent's swarm is too slow, or half of the agent's rate limit if that is lower"},
	{Key: SettingNodeSeedRatio, Type: SettingInt, Default: "300", Min: "0", Max: "1000000", Unit: "percent", Scope: ScopeNode, Description: "how much of a payload a node uploads to the agents of its region that are alone behind their link, in percent of its size (a site of several gets one copy); 130 spares its uplink, and 0, for no limit, is fastest; agents that get the payload from nobody else always get it"},
	{Key: SettingSeedRatio, Type: SettingInt, Default: "0", Min: "0", Max: "1000000", Unit: "percent", Scope: ScopeAgent, Description: "how much of a payload an agent uploads beyond its site once it has the whole, in percent of its size and counted since the agent started; uploads within the site do not count; 0 for no limit"},
	{Key: SettingSeedTime, Type: SettingDuration, Default: "0s", Min: "0s", Max: "8784h", Scope: ScopeAgent, Description: "how long an agent seeds a payload after downloading it; 0s for no limit"},
	{Key: SettingSeedQuota, Type: SettingBytes, Default: "0B", Max: "1024TiB", Scope: ScopeAgent, Description: "disk for installed payloads that an agent seeds; beyond it the oldest are deleted, but none earlier than ten minutes after its download; 0 for no limit"},
	{Key: SettingSeedMetered, Type: SettingBool, Default: "false", Scope: ScopeAgent, Description: "whether an agent seeds over a metered link, as reported by --metered or NetworkManager"},
	{Key: SettingPromoteAfter, Type: SettingDuration, Default: "10s", Min: "0s", Max: "1h", Scope: ScopeCluster, Description: "how long a new node must be healthy and caught up before it becomes a voter"},
	{Key: SettingLeaderRegion, Type: SettingText, Default: "", Scope: ScopeCluster, Description: "preferred region of the leader; empty for any", Check: checkRegionOrNone},
	{Key: SettingLeaderAfter, Type: SettingDuration, Default: "60s", Min: "0s", Max: "24h", Scope: ScopeCluster, Description: "how long a voter of the preferred region must be healthy before it becomes leader"},
	{Key: SettingLeaderPause, Type: SettingDuration, Default: "10m", Min: "0s", Max: "24h", Scope: ScopeCluster, Description: "minimum time between two transfers of leadership to the preferred region"},
	{Key: SettingRemoveDeadAfter, Type: SettingDuration, Default: "0s", Min: "0s", Max: "8760h", Scope: ScopeCluster, Description: "how long a node may be dead before it is removed from the cluster; 0s for never"},
	{Key: SettingMinVoters, Type: SettingInt, Default: "3", Min: "1", Max: "9", Scope: ScopeCluster, Description: "number of voters that must remain after the removal of a dead node"},
	{Key: SettingOfflineAfter, Type: SettingDuration, Default: "0s", Min: "0s", Max: "8784h", Scope: ScopeCluster, Description: "how long after an agent's last poll a rollout stops waiting for it; the agent follows when it is back; 0s for three polls"},
	{Key: SettingSoak, Type: SettingDuration, Default: "5m", Min: "0s", Max: "24h", Scope: ScopeCluster, Description: "how long each machine is watched after its change, in new rollouts without --soak; the next wave waits for that; 0s for not at all"},
	{Key: SettingLostAfter, Type: SettingDuration, Default: "30m", Min: "1s", Max: "8784h", Scope: ScopeCluster, Description: "how long an agent may be offline after it began to change, or in its soak, before it counts as failed; allow for the slowest reboot"},
	{Key: SettingOutageWait, Type: SettingDuration, Default: "12h", Min: "0s", Max: "8784h", Scope: ScopeCluster, Description: "how much longer than rollout.lost_after a patch rollout waits if a whole site is offline; 0s for no longer, which is also the default if rollout.lost_after is below 30m"},
	{Key: SettingCertificateLife, Type: SettingDuration, Default: "168h", Min: "10s", Max: "8784h", Scope: ScopeCluster, Description: "validity of a node's or an agent's certificate; it is renewed after two thirds of it"},
	{Key: SettingMirrorOrigins, Type: SettingText, Unit: "hosts, such as deb.example.org, packages.example.org:8080 or 10.20.0.0/16", Check: checkOrigins, Scope: ScopeRegion, Description: "repositories and registries from which nodes fetch packages and images for their region, and private networks in which these hosts may be; empty for none"},
	{Key: SettingMirrorArchives, Type: SettingText, Unit: "URLs, such as https://snapshot.debian.org or https://snapshot.ubuntu.com/ubuntu", Check: checkArchives, Scope: ScopeRegion, Description: "archives of snapshots from which nodes fetch the installed versions of packages, to make deltas from them; mirror.origins must allow their hosts; empty for none"},
	{Key: SettingMirrorRegions, Type: SettingBool, Default: "false", Scope: ScopeRegion, Description: "whether a region's node looks for a package in the other regions before it uses the upstream repository"},
	{Key: SettingChangelogs, Type: SettingBool, Default: "true", Scope: ScopeRegion, Description: "whether a region's nodes fetch updates before they are approved, to read which CVEs they fix"},
	{Key: SettingSecuritySources, Type: SettingText, Unit: "hosts with an optional path, such as dl.google.com/linux/chrome, archive.raspberrypi.com", Check: checkSecuritySources, Scope: ScopeCluster, Description: "repositories of which every update counts as a security update, from each machine's next scan; empty for none"},
	{Key: SettingNodeMirror, Type: SettingBytes, Default: "20GiB", Min: "1MiB", Max: "1024TiB", Scope: ScopeNode, Description: "disk for packages and image layers on a node; beyond it the least recently used are deleted"},
	{Key: SettingAgentPackages, Type: SettingText, Unit: "on or off", Check: checkPackages, Scope: ScopeAgent, Description: "whether apt and dnf on a machine fetch packages through the mesh, where the agent runs with --os-updates; empty to leave the machine as it is"},
	{Key: SettingAgentScan, Type: SettingDuration, Default: "24h", Max: "8784h", Scope: ScopeAgent, Description: "how often an agent scans its machine for missing updates; 0s to scan on command only"},
	{Key: SettingAgentTags, Type: SettingBool, Default: "true", Scope: ScopeAgent, Description: "whether a machine pulls the image that a tag last pointed to when the registry cannot be reached"},
	{Key: SettingAgentDeltas, Type: SettingText, Default: DeltasAuto, Unit: "auto, always or never", Check: checkDeltas, Scope: ScopeAgent, Description: "when a machine rebuilds packages and layers from deltas; auto if that is quicker than its link, or the link is metered"},
	{Key: SettingAgentMirror, Type: SettingBytes, Default: "1GiB", Min: "0B", Max: "1024TiB", Scope: ScopeAgent, Description: "disk for packages and image layers that an agent keeps for itself and its neighbours; beyond it the least recently used are deleted, but a larger update stays for three days if the disk has room"},
}, slices.Concat(healthSpecs(), eventSpecs, poolSpecs, regionSpecs, otlpSpecs)...))

const unitOfSchedule = "hours, such as mon-fri 08:00-18:00 Europe/Berlin down=2mbit up=1mbit"

const unitOfWindows = "windows, such as mon-fri 22:00-04:00 Europe/Berlin; sat,sun 00:00-24:00"

func checkWindows(value string) error {
	_, err := ParseWindows(value)
	return err
}

func checkSchedule(value string) error {
	_, err := ParseSchedule(value)
	return err
}

var unitOfType = map[SettingType]string{
	SettingBool:     "true or false",
	SettingDuration: "a duration, such as 30s, 5m or 3d",
	SettingRate:     "bits per second, such as 8mbit, or unlimited",
	SettingBytes:    "bytes, such as 512MiB",
	SettingInt:      "a whole number",
	SettingText:     "text",
}

func withUnits(specs []SettingSpec) []SettingSpec {
	for i := range specs {
		if specs[i].Unit == "" {
			specs[i].Unit = unitOfType[specs[i].Type]
		}
	}
	return specs
}

// specIndex has the position of each setting in SettingSpecs.
var specIndex = func() map[SettingKey]int {
	index := make(map[SettingKey]int, len(SettingSpecs))
	for i, s := range SettingSpecs {
		index[s.Key] = i
	}
	return index
}()

// Spec returns the description of a setting.
func Spec(key SettingKey) (SettingSpec, bool) {
	if i, ok := specIndex[key]; ok {
		return SettingSpecs[i], true
	}
	return SettingSpec{}, false
}

// CheckSetting returns a CodeInvalid error if key cannot have this value.
func CheckSetting(key SettingKey, value string) error {
	spec, ok := Spec(key)
	if !ok {
		return Errorf(CodeInvalid, "setting %q is not known", key).WithReason(ReasonUnknownSetting).WithHint("list the settings: redflag settings")
	}
	if spec.Type == SettingText {
		return spec.checkText(value)
	}
	v, err := spec.number(value)
	if err != nil {
		return spec.refuse(err)
	}
	if spec.Type == SettingRate && v == 0 {
		return nil // unlimited is allowed whatever the range
	}
	if lo, _ := spec.number(spec.Min); spec.Min != "" && v < lo {
		return spec.refuse(Errorf(CodeInvalid, "%s is below the minimum of %s", value, spec.Min))
	}
	if hi, _ := spec.number(spec.Max); spec.Max != "" && v > hi {
		return spec.refuse(Errorf(CodeInvalid, "%s is above the maximum of %s", value, spec.Max))
	}
	return nil
}

// refuse returns the error for an invalid value of the setting. If cause has no hint, the hint is the
// setting's description, which names special values such as "0s for never".
func (s SettingSpec) refuse(cause error) error {
	message, hint := cause.Error(), "choose another value: "+s.Description
	if e, ok := errors.AsType[*Error](cause); ok && e.Hint != "" {
		message, hint = e.Message, e.Hint
	}
	return Errorf(CodeInvalid, "setting %s: %s", s.Key, message).WithHint("%s", hint)
}

// The values of SettingAgentPackages.
const (
	PackagesAsIs = ""
	PackagesOn   = "on"
	PackagesOff  = "off"
)

func checkPackages(value string) error {
	if value != PackagesAsIs && value != PackagesOn && value != PackagesOff {
		return Errorf(CodeInvalid, "%.20q is neither on nor off", value)
	}
	return nil
}

func checkRegionOrNone(value string) error {
	if value == "" {
		return nil
	}
	return CheckID("region", value)
}

// MaxSettingValue is the largest length of a value, in bytes.
const MaxSettingValue = 4 << 10

func (s SettingSpec) checkText(value string) error {
	if len(value) > MaxSettingValue {
		return Errorf(CodeInvalid, "setting %s: %d bytes are too many", s.Key, len(value)).WithHint("use %d at most", MaxSettingValue)
	}
	if s.Check == nil {
		return nil
	}
	if err := s.Check(value); err != nil {
		return s.refuse(err)
	}
	return nil
}

func (s SettingSpec) number(value string) (int64, error) {
	switch s.Type {
	case SettingBool:
		b, err := ParseBool(value)
		if err != nil {
			return 0, err
		}
		if b {
			return 1, nil
		}
		return 0, nil
	case SettingDuration:
		d, err := ParseDuration(value)
		return int64(d), err
	case SettingRate:
		r, err := ParseRate(value)
		return int64(r), err
	case SettingInt:
		if s.Unit == "percent" {
			n, err := ParsePercent(value)
			return int64(n), err
		}
		v, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
		if err != nil {
			return 0, Errorf(CodeInvalid, "%q is not a whole number: write digits only", value)
		}
		return v, nil
	case SettingText:
		return 0, nil
	default:
		parse := ParseBytes
		if s.Key == SettingSiteMonthlyLimit {
			parse = parseDataCap
		}
		b, err := parse(value)
		return int64(b), err
	}
}

// Settings holds replicated settings at one version: either those of one layer, or
// the effective ones of a node or an agent. A key that is not in Values has its
// default.
type Settings struct {
	Version uint64                `json:"version"` // log index of the last change
	Values  map[SettingKey]string `json:"values"`  // the values by key
}

// Get returns the value of key as text.
func (s Settings) Get(key SettingKey) string {
	if v, ok := s.Values[key]; ok {
		return v
	}
	spec, _ := Spec(key)
	return spec.Default
}

func (s Settings) number(key SettingKey) int64 {
	spec, _ := Spec(key)
	v, err := spec.number(s.Get(key))
	if err != nil { // a value of another version: use the default
		v, _ = spec.number(spec.Default)
	}
	return v
}

// Bool returns the value of a SettingBool.
func (s Settings) Bool(key SettingKey) bool { return s.number(key) != 0 }

// Duration returns the value of a SettingDuration.
func (s Settings) Duration(key SettingKey) time.Duration { return time.Duration(s.number(key)) }

// Rate returns the value of a SettingRate.
func (s Settings) Rate(key SettingKey) Rate { return Rate(s.number(key)) }

// Schedule returns the value of a setting that holds a schedule.
func (s Settings) Schedule(key SettingKey) Schedule {
	v, err := ParseSchedule(s.Get(key))
	if err != nil { // a newer version's value: no caps are better than wrong ones
		return Schedule{}
	}
	return v
}

// SiteCaps returns the caps of a site at a moment: the lower of the fixed ones and those of
// its schedule.
func (s Settings) SiteCaps(now time.Time) (down, up Rate) {
	down, up = s.Schedule(SettingSiteSchedule).At(now)
	return down.Lower(s.Rate(SettingSiteDownload)), up.Lower(s.Rate(SettingSiteUpload))
}

// Windows returns the value of a setting that holds windows, and false if this
// version cannot parse it.
func (s Settings) Windows(key SettingKey) ([]Window, bool) {
	w, err := ParseWindows(s.Get(key))
	return w, err == nil
}

// Bytes returns the value of a SettingBytes.
func (s Settings) Bytes(key SettingKey) int64 { return s.number(key) }

// Int returns the value of a SettingInt.
func (s Settings) Int(key SettingKey) int64 { return s.number(key) }
