package health

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/consensus"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
	"redflag/internal/deltas/archives"
	"redflag/node/access"
	"redflag/node/events"
	"redflag/node/logs"
	"redflag/node/metadata"
	"redflag/node/mirror"
	"redflag/node/nodes"
	"redflag/node/payloads"
	"redflag/node/presence"
	"redflag/node/replica"
	"redflag/trust/pki"
)

const (
	// healthRound is the time between two rounds of checks.
	healthRound = time.Second
	// probeRound is how often a node measures the duration of a synced write, and decides
	// whether to compare itself with the other nodes.
	probeRound = 5 * time.Second
	// calmRound replaces healthRound, and probeRound for the synced write, while the node is calm.
	calmRound = 30 * time.Second
	// watchedFor is how long a node is not calm after somebody has asked for its health.
	watchedFor = 5 * time.Minute
)

// healthView is the data for one round of checks.
type healthView struct {
	now      time.Time
	settings api.Settings
	raft     consensus.Status
	stale    time.Duration
	overdue  time.Duration // of the leader's next message
	cutOff   bool
	nodes    []api.Node
	probes   map[string]probe // by node ID; nodes that do not answer are missing
	disk     diskView
	rollouts []api.Rollout
	events   []api.FleetEvent // unresolved events only
}

type diskView struct {
	free, total int64
	fsyncs      writeTimes
	err         error
}

// healthCheck is one check. serving says that load balancers must not use the node while the check
// is critical.
type healthCheck struct {
	name    string
	serving bool
	find    func(*Monitor, *healthView) Finding
}

// Finding is the result of a check. Advice says what an operator can do.
type Finding struct {
	Status         api.Status
	Detail, Advice string
	Reason         api.Reason // for programs; usually empty
}

// OK returns a finding without a problem.
func OK(detail string) Finding { return Finding{Status: api.StatusOK, Detail: detail} }

// Warn returns a finding that an operator should look at.
func Warn(detail, advice string) Finding {
	return Finding{Status: api.StatusWarn, Detail: detail, Advice: advice}
}

// Critical returns a finding that an operator must act on now.
func Critical(detail, advice string) Finding {
	return Finding{Status: api.StatusCritical, Detail: detail, Advice: advice}
}

func (f Finding) withReason(reason api.Reason) Finding {
	f.Reason = reason
	return f
}

// healthChecks lists all checks in the order of api.HealthChecks.
var healthChecks = []healthCheck{
	{"raft", true, checkRaft},
	{"gossip", false, checkGossip},
	{"disk", true, checkDisk},
	{"files", false, checkFiles},
	{"clock", false, checkClock},
	{"certificates", false, checkCertificates},
	{"version", false, checkVersion},
	{"config", false, checkConfig},
	{"swarm", false, checkSwarm},
	{"queue", false, checkQueue},
	{"rollouts", false, checkRollouts},
	{"agents", false, checkAgents},
	{"patches", false, checkPatches},
	{"regions", false, checkRegions},
	{"logs", false, checkLogs},
	{"address", false, checkAddress},
	{"origins", false, checkOrigins},
	{"backup", false, checkBackup},
	{"notifiers", false, checkNotifiers},
}

// Monitor runs the health checks and keeps the last results. It is safe for concurrent use.
type Monitor struct {
	cfg         Config
	replica     *replica.Replica
	nodes       *nodes.Nodes
	guard       *access.Guard
	metadata    *metadata.Metadata
	payloads    *payloads.Store
	logs        *logs.Logs
	creds       *pki.Credentials
	log         hclog.Logger
	created     time.Time // has a reading of the monotonic clock
	ends        replica.Memo[expiryInputs, []expiry]
	rollouts    replica.Memo[uint64, []api.Rollout] // by the applied index
	signedFiles replica.Memo[int64, signedView]     // by the version of the snapshot
	watched     backoff.Signal                      // reports that somebody has asked for the results

	mu     sync.Mutex
	checks []api.Check
	// began and ran are the start and the end of the round that produced checks.
	began, ran time.Time
	asked      time.Time // when somebody last asked for the results
	probes     map[string]probe
	// unreached counts the rounds in which other nodes did not answer, by node ID.
	unreached map[string]int
	fsyncs    writeTimes
	fsErr     error
	behind    time.Time // when payloads became incomplete; zero if all are complete
	// alarmed has the last warning that was logged for each expiry.
	alarmed map[string]time.Duration
	// lost is the number of this node's lost log lines, and lostAt when it last grew.
	lost   uint64
	lostAt time.Time
	// cutOffAt is the last time at which this node was cut off.
	cutOffAt time.Time
}

// Config configures a Monitor. Every field is required.
type Config struct {
	Replica  *replica.Replica
	Nodes    *nodes.Nodes
	Presence *presence.Registry
	Guard    *access.Guard
	Metadata *metadata.Metadata
	Payloads *payloads.Store
	Logs     *logs.Logs
	Events   *events.Events
	// Credentials are the key and certificate of this node.
	Credentials *pki.Credentials
	// RaftTimeout is the Raft timeout with which this node was started.
	RaftTimeout time.Duration
	StartedAt   time.Time
	// Clock returns the present time.
	Clock func() time.Time
	// Unreachable returns the origins of packages and images that this node cannot reach.
	Unreachable func() []mirror.Outage
	// ArchiveFailures returns the archives of snapshots that fail.
	ArchiveFailures func() []archives.Failure
	// IssuerProblem says which provider's keys this node fails to follow, or "".
	IssuerProblem func() (text string, urgent bool)
	// APICertProblem says what is wrong with --api-cert, or "".
	APICertProblem func(now time.Time) (text string, expired bool)
	// NonVoter says that this node was started without a vote. CheckOwnVote returns an error if it should have been.
	NonVoter     bool
	CheckOwnVote func() error
	// ImagesLeftOut returns the number of images that this node should keep, and has no room for.
	ImagesLeftOut func() int
	// UnknownAgents returns the machines that poll this node in vain.
	UnknownAgents func() []api.UnknownAgent
	// SaveVotingTerms saves what the node has to check before it votes after its next start. It is
	// called every few seconds, and when the node stops.
	SaveVotingTerms func()
	Logger          hclog.Logger
}

// New returns a Monitor without results. Run starts the checks.
func New(cfg Config) *Monitor {
	return &Monitor{
		cfg: cfg, replica: cfg.Replica, nodes: cfg.Nodes, guard: cfg.Guard, metadata: cfg.Metadata, payloads: cfg.Payloads, logs: cfg.Logs,
		creds: cfg.Credentials, log: cfg.Logger, created: time.Now(),
	}
}

// Last returns the results of the last round, and the duration of the last synced write.
func (mon *Monitor) Last() ([]api.Check, time.Duration) {
	mon.mu.Lock()
	defer mon.mu.Unlock()
	mon.noteAsked()
	return mon.checks, mon.fsyncs[0]
}

// Run runs the checks until ctx ends.
func (mon *Monitor) Run(ctx context.Context) error {
	defer mon.cfg.SaveVotingTerms()
	var nextProbe, checked, wrote time.Time
	var plan probePlan
	for round := range mon.nodes.Rounds(ctx, healthRound, &mon.watched) {
		now, calm, rest := time.Now(), mon.calm(), mon.replica.Pause(mon.replica.Leisurely(calmRound))
		due := func(last time.Time) bool { return !calm || now.Sub(last) >= rest }
		if !now.Before(nextProbe) {
			nextProbe = now.Add(mon.replica.Pause(probeRound))
			if plan.due(mon.situation()) {
				mon.probeOthers(ctx)
				calm = false
			}
			if due(wrote) {
				wrote = now
				mon.timeDisk()
			}
			mon.cfg.SaveVotingTerms()
		}
		if due(checked) {
			checked = now
			mon.runChecks()
		}
		switch {
		case !mon.calm():
			round.Again()
		case len(mon.nodes.Members()) > 1:
			round.Within(time.Until(nextProbe))
		default: // there is nobody to probe
			round.Within(rest - time.Since(checked))
			round.Within(max(rest-time.Since(wrote), time.Until(nextProbe)))
		}
	}
	return nil
}

// noteAsked records that somebody wants current results. The caller holds mu.
func (mon *Monitor) noteAsked() {
	mon.asked = time.Now()
	mon.watched.Notify()
}

// calm reports whether the results matter only for the log and for events: nobody asks for them, the node has a
// leader, and it is able to serve.
func (mon *Monitor) calm() bool {
	mon.mu.Lock()
	defer mon.mu.Unlock()
	_, serving := verdict(mon.checks)
	return time.Since(mon.asked) > watchedFor && serving && mon.replica.Cluster.HasLeader()
}

// view collects the data for a round of checks.
func (mon *Monitor) view() *healthView {
	free, total, err := durable.DiskSpace(mon.replica.DataDir)
	st := mon.replica.State()
	rollouts, _ := mon.rollouts.Get(st.Applied(), time.Now(), func() ([]api.Rollout, error) { return st.Rollouts(), nil })
	unresolved := events.Unresolved(st)
	cutOff := mon.nodes.CutOff()
	mon.mu.Lock()
	defer mon.mu.Unlock()
	if cutOff {
		mon.cutOffAt = mon.cfg.Clock()
	}
	disk := diskView{free: free, total: total, fsyncs: mon.fsyncs, err: cmp.Or(err, mon.fsErr)}
	return &healthView{
		now: mon.cfg.Clock(), settings: mon.replica.Settings(), raft: mon.replica.Cluster.Status(), stale: mon.replica.Cluster.Stale(),
		nodes: mon.nodes.All(), probes: mon.probes, disk: disk, rollouts: slices.Clone(rollouts), events: unresolved, cutOff: cutOff,
		overdue: mon.replica.Cluster.LeaderOverdue(),
	}
}

// runChecks runs all checks that are not turned off, and logs changes of their status.
func (mon *Monitor) runChecks() []api.Check {
	began, v := time.Now(), mon.view()
	checks := make([]api.Check, 0, len(healthChecks))
	for _, c := range healthChecks {
		if !v.settings.Bool(api.HealthSwitch(c.name)) {
			continue
		}
		f := c.find(mon, v)
		checks = append(checks, api.Check{Name: c.name, Status: f.Status, Detail: f.Detail, Advice: f.Advice, Reason: f.Reason, Since: v.now.UTC()})
	}
	mon.mu.Lock()
	defer mon.mu.Unlock()
	if began.Before(mon.began) { // a later round has already finished, and its results are newer
		return slices.Clone(mon.checks)
	}
	for i := range checks {
		c := &checks[i]
		k := slices.IndexFunc(mon.checks, func(o api.Check) bool { return o.Name == c.Name })
		if k >= 0 && mon.checks[k].Status == c.Status {
			c.Since = mon.checks[k].Since
			continue
		}
		if k >= 0 || c.Status != api.StatusOK {
			mon.log.Info("health changed", "check", c.Name, "status", string(c.Status), "detail", c.Detail)
		}
	}
	mon.checks, mon.began, mon.ran = checks, began, time.Now()
	return slices.Clone(checks)
}

// Report runs the checks and returns the health of this node with all details.
func (mon *Monitor) Report() api.Health {
	mon.mu.Lock()
	mon.noteAsked()
	mon.mu.Unlock()
	checks := mon.runChecks()
	st := mon.replica.Cluster.Status()
	free, total, _ := durable.DiskSpace(mon.replica.DataDir)
	cluster, _ := mon.replica.State().Cluster()
	h := api.Health{
		Checks: checks,
		Node:   mon.replica.ID, Region: mon.replica.Region, ClusterID: cluster.ID, Version: mon.replica.Version,
		StartedAt: mon.cfg.StartedAt, RaftState: st.State, Term: st.Term, Leader: st.LeaderID,
		CommitIndex: st.CommitIndex, AppliedIndex: st.AppliedIndex, Voters: len(st.Voters),
		Peers: mon.nodes.All(), DiskFree: free, DiskTotal: total, Seeding: mon.payloads.Swarm.Complete(), WANBytes: mon.payloads.WanBytes(),
		OnDemand: mon.payloads.OnDemand(),
		Expiries: mon.expiriesOf(),
	}
	h.Status, h.Serving = verdict(checks)
	return h
}

// verdict returns the worst status of the checks, and whether the node is able to serve.
func verdict(checks []api.Check) (status api.Status, serving bool) {
	status, serving = api.StatusOK, true
	for _, c := range checks {
		status = status.Worse(c.Status)
		if c.Status == api.StatusCritical && servingCheck(c.Name) {
			serving = false
		}
	}
	return status, serving
}

func servingCheck(name string) bool {
	return slices.ContainsFunc(healthChecks, func(c healthCheck) bool { return c.name == name && c.serving })
}

// Public returns the health without details, for callers without a token. It uses the last results,
// so that such callers cannot cause work. If the last round was long ago, because the node was calm or a
// disk hangs, it runs the checks.
func (mon *Monitor) Public(*http.Request) (any, error) {
	mon.mu.Lock()
	checks, ran := mon.checks, mon.ran
	mon.noteAsked()
	mon.mu.Unlock()
	if time.Since(ran) > 5*healthRound {
		checks = mon.runChecks()
	}
	status, serving := verdict(checks)
	if !serving {
		return nil, api.Errorf(api.CodeUnavailable, "node %s is not able to serve", mon.replica.ID).
			WithHint("operators see the reason with: redflag health")
	}
	return api.PublicHealth{Status: status, Version: mon.replica.Version}, nil
}

// Own returns the health of this node: with a token all details, without one only the status, for
// load balancers.
func (mon *Monitor) Own(r *http.Request) (any, error) {
	if r.Header.Get("Authorization") == "" {
		return mon.Public(r)
	}
	return mon.guard.AsOperator(mon.Full)(r)
}

// Full returns the health of this node with all details.
func (mon *Monitor) Full(*http.Request) (any, error) { return mon.Report(), nil }

// Cluster returns the health of all nodes. A node that does not answer is critical.
func (mon *Monitor) Cluster(r *http.Request) (any, error) {
	mon.warnOfFirstKey(r)
	all := []api.Health{mon.Report()}
	for _, a := range nodes.Ask[api.Health](r.Context(), mon.nodes, nodes.Request{Path: "/v1/mesh/health", Quiet: true}) {
		all = append(all, a.Value)
	}
	for _, m := range mon.replica.State().Nodes() {
		if !slices.ContainsFunc(all, func(h api.Health) bool { return h.Node == m.ID }) {
			all = append(all, api.Health{
				Node: m.ID, Region: m.Region, Status: api.StatusCritical,
				Checks: []api.Check{{
					Name: "reachable", Status: api.StatusCritical, Detail: "does not answer at " + m.MeshAddr,
					Advice: "start it again, or remove it from the cluster: redflag nodes remove " + m.ID,
				}},
			})
		}
	}
	slices.SortFunc(all, func(a, b api.Health) int { return cmp.Compare(a.Node, b.Node) })
	return all, nil
}
