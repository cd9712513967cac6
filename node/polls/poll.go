package polls

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/shortpoll"
	"redflag/node/access"
	"redflag/node/members"
	"redflag/node/metadata"
	"redflag/node/missing"
	"redflag/node/nodes"
	"redflag/node/payloads"
	"redflag/node/presence"
	"redflag/node/replica"
	"redflag/node/sites"
	"redflag/node/swarms"
	"redflag/node/web"
)

const (
	// maxCommands is the number of commands in one response.
	maxCommands = 8
	// maxCancels is the number of commands that one response cancels.
	maxCancels = 64
	// maxListed bounds each list in a poll without a limit of its own.
	maxListed = 1000
	// maxReadinessText is the maximum length of each text in a machine's readiness, in
	// bytes.
	maxReadinessText = 512
	// leaseTime is the duration of a lease as operators see it. If the response with a
	// command gets lost, the agent gets the command again with its next poll, not only
	// after the lease.
	leaseTime = 2 * time.Minute
	// catchUpWait is how long a poll waits until this node has applied the log entry that
	// the agent has already seen at another node.
	catchUpWait = time.Second
	// seederGrace is how late a poll may be before its agent is no longer listed in swarms.
	seederGrace = 90 * time.Second
)

// Polls answers the polls of agents. It is safe for concurrent use.
type Polls struct {
	replica  *replica.Replica
	nodes    *nodes.Nodes
	presence *presence.Registry
	members  *members.Members
	metadata *metadata.Metadata
	payloads *payloads.Store
	swarms   *swarms.Tracker
	search   *missing.Search
	sites    *sites.Sites
	guard    *access.Guard
	port     Port
	observe  func(pattern string, status int, took time.Duration)
	log      hclog.Logger
	pace     *pace
	gauge    gauge
	starts   starts

	repeatable   repeatable
	kept         kept
	unheld       unheld
	settings     knownSettings
	nextOpenings nextOpenings
}

// Config configures Polls. Every field is required.
type Config struct {
	Replica  *replica.Replica
	Nodes    *nodes.Nodes
	Presence *presence.Registry
	Members  *members.Members
	Metadata *metadata.Metadata
	Payloads *payloads.Store
	Swarms   *swarms.Tracker
	Search   *missing.Search
	Sites    *sites.Sites
	Guard    *access.Guard
	Port     Port
	// Observe counts a sealed poll, as web.Server counts the others.
	Observe func(pattern string, status int, took time.Duration)
	Logger  hclog.Logger
}

// Port says which connections can stay open between polls.
type Port interface {
	// Crowded reports whether that of an idle agent must be closed.
	Crowded() bool
	// Spare reports whether that of a working agent can stay open.
	Spare() bool
}

// New returns Polls.
func New(cfg Config) *Polls {
	return &Polls{
		replica: cfg.Replica, nodes: cfg.Nodes, presence: cfg.Presence, members: cfg.Members, metadata: cfg.Metadata,
		payloads: cfg.Payloads, swarms: cfg.Swarms, search: cfg.Search, sites: cfg.Sites, guard: cfg.Guard, port: cfg.Port, observe: cfg.Observe,
		log: cfg.Logger, pace: newPace(), kept: kept{written: map[string][]string{}},
	}
}

// Sweep deletes what is known about agents that no longer poll this node.
func (pl *Polls) Sweep(now time.Time) {
	pl.pace.sweep(now)
	pl.repeatable.sweep(pl.pace.knows)
	pl.unheld.sweep(pl.pace.knows)
	pl.settings.sweep(pl.pace.knows)
	pl.nextOpenings.forget()
}

// Load returns the share of this node's poll budget that its agents need, in percent.
func (pl *Polls) Load() int { return pl.pace.load(pl.budget()) }

// budget returns the number of polls per second that this node plans for.
func (pl *Polls) budget() int { return pl.gauge.budget(pl.replica.PollBudget()) }

// answer answers a poll: it takes the agent's reports, and returns its commands, settings and
// trust metadata, and the time of the next poll. Reports are acknowledged and commands sent
// only after that is committed.
func (pl *Polls) answer(r *http.Request, req *request) (_ *api.PollResponse, err error) {
	ctx, id := r.Context(), access.Identity(r.Context())
	stale := pl.replica.Cluster.Stale() > replica.MaxStale
	if !stale {
		if err := pl.catchUp(ctx, req.LastIndex); err != nil {
			return nil, err
		}
	}
	if req.Machine.Validate() != nil {
		req.Machine = api.Machine{} // it is only for display
	}
	seen := &api.Presence{
		AgentID: id.ID, Node: pl.replica.ID, LastPoll: time.Now().UTC(), Activity: req.Activity,
		Version: req.AgentVersion, Installed: req.Installed, Progress: req.Progress, Readiness: req.Readiness, Machine: req.Machine,
		StartedBy: req.StartedBy, Signed: req.Trust.Signed, Protocol: req.protocol(), SettingsVersion: req.SettingsVersion,
	}
	resp := api.PollResponse{Protocol: protocol.Current, Nodes: pl.nodes.NodesFor(id.Region), Now: seen.LastPoll}
	self, confirmed, _ := pl.replica.State().Member(id.ID)
	if err := pl.members.TellTrust(r, &self, confirmed, req.issuer.Value(), &req.PollRequest, &resp); err != nil {
		return nil, err // before presence.Put: a clone of the agent must not replace its presence
	}
	pl.presence.NoteProcess(req.instance, r.RemoteAddr, seen)
	if len(seen.Copies) > 0 { // the difference between the meters of two machines is no traffic
		req.Link = shortpoll.Gauges{}.InLink(req.Link)
	}
	resp.Allowance = pl.sites.Polled(ctx, &self, r.RemoteAddr, req.Link)
	settings := pl.replica.State().SettingsFor(self.Target())
	defer func() {
		if !errors.Is(err, errNeedsTLS) { // the same poll follows at once
			pl.takeSwarms(r, req, settings, &resp)
			pl.askForMissing(id.ID, settings, &resp)
			pl.presence.Put(seen)
		}
	}()
	discarded := discardScans(req)
	if stale {
		pl.unheld.forget(id.ID)
		return &resp, pl.withoutLeader(ctx, seen, &self, req, &resp)
	}
	resp.Accepted = discarded
	if err := pl.takeReports(ctx, id.ID, req, &resp); err != nil {
		return nil, err
	}
	if err := pl.endForgotten(ctx, seen, req, settings); err != nil {
		return nil, err
	}
	if err := pl.replaceEarlier(ctx, seen); err != nil {
		return nil, err
	}
	st := pl.replica.State()
	g := &gate{
		seen: seen, settings: settings, binding: st.BindingFreezes(id.ID, seen.LastPoll), onTrial: pl.updateOnTrial(req),
		hasDataCap: resp.Allowance != nil, isPlainFile: pl.metadata.IsPlainFile, awaitsFirstWave: st.AwaitsFirstWave,
		expiryOf: st.ExpiryOf, isIrreversible: st.IsIrreversible, nextOpenings: &pl.nextOpenings, timed: openings{},
	}
	announces, turnSoon := g.announces(), false
	var site state.Site // an agent without commands needs none
	if len(req.Progress) > 0 {
		site = pl.turnSite(ctx, &self, r.RemoteAddr, req)
	}
	if announces {
		if turnSoon, err = pl.takeChanges(ctx, g, site, req.Progress, &resp); err != nil {
			return nil, err
		}
	}
	soakEnds, err := pl.takeSoaks(ctx, seen, req.Soaks, announces, &resp)
	if err != nil {
		return nil, err
	}
	if err := pl.followBreakages(ctx, seen, req.Soaks, &resp); err != nil {
		return nil, err
	}
	pl.converge(ctx, seen, true)
	due, waiting := pl.replica.State().DueCommands(id.ID, req.Held, seen.LastPoll, g.closed, maxCommands)
	if len(req.Progress) == 0 && len(due)+len(waiting) > 0 {
		site = pl.turnSite(ctx, &self, r.RemoteAddr, req)
	}
	if !announces {
		var noTurn []api.Waiting
		due, noTurn = pl.holdForTurns(due, site)
		waiting = append(waiting, noTurn...)
	}
	var heldBack []api.Waiting
	var inLine bool
	if !req.admitted {
		due, heldBack, inLine = pl.holdBack(due, time.Now()) // the monotonic clock
	}
	if req.sealed && len(due) > 0 {
		return nil, errNeedsTLS
	}
	seen.Waiting = pl.explainWaits(g, slices.Concat(waiting, heldBack, pl.waitsForMissing(id.ID, req)), req.Progress, site)
	if err := pl.makeWay(ctx, seen); err != nil {
		return nil, err
	}
	if err := pl.lease(ctx, state.Lease{AgentID: id.ID, Announces: announces, Early: g.early}, site, due, &resp); err != nil {
		return nil, err
	}
	g.mustAsk(resp.Commands)
	resp.Cancel = pl.replica.State().CommandsToCancel(id.ID, maxCancels)
	if err := pl.members.SignCommands(&resp); err != nil {
		return nil, err
	}
	// Read again: a change that this answer lets begin must know every exclusion that was recorded before.
	resp.Settings = pl.settingsToSend(seen, &self, pl.replica.State().SettingsFor(self.Target()), req.SettingsVersion)
	pl.schedule(seen, settings, delays{inLine: inLine, waiting: waiting, timed: g.timed, turnSoon: turnSoon}, &resp)
	if !soakEnds.IsZero() { // only a poll can end the soak
		resp.NextPoll = min(resp.NextPoll, api.Duration(max(soakEnds.Sub(seen.LastPoll), settings.Duration(api.SettingPollPending))))
	}
	resp.Index = pl.replica.State().Applied()
	return &resp, nil
}

// takeSwarms passes on what a poll says about swarms. The agent counts as a seeder until it has missed a poll.
func (pl *Polls) takeSwarms(r *http.Request, req *request, settings api.Settings, resp *api.PollResponse) {
	id := access.Identity(r.Context())
	if req.Seeding != nil {
		until := resp.Now.Add(time.Duration(resp.NextPoll) + seederGrace)
		resp.WantsSeeding = !pl.swarms.TakeSeeding(r, id, req.Seeding, settings, until)
	}
	if len(req.Swarms) > 0 {
		pl.swarms.TakeReports(id, slices.DeleteFunc(req.Swarms, func(m api.SwarmMember) bool { return !pl.payloads.Knows(m.InfoHash) }), resp.Now)
	}
}

// checkPoll returns an error if a poll is not valid, or contains more than this node should
// store for one agent.
func checkPoll(agentID string, req *api.PollRequest) error {
	for _, list := range []struct {
		name       string
		have, most int
	}{
		{"reports", len(req.Reports), api.MaxReports},
		{"commands in progress", len(req.Progress), maxListed},
		{"held commands", len(req.Held), maxListed},
		{"installed artifacts", len(req.Installed), maxListed},
		{"incidents", len(req.Incidents), api.MaxIncidents},
		{"swarms", len(req.Swarms), api.MaxSwarms},
		{"soaks", len(req.Soaks), maxListed},
	} {
		if list.have > list.most {
			return api.Errorf(api.CodeInvalid, "the poll has %d %s, which are too many", list.have, list.name).WithHint("send %d at most", list.most)
		}
	}
	if r := req.Readiness; r != nil {
		if len(r.Blocked) > api.MaxBlocked || max(len(r.Degraded), len(r.Damage)) > maxReadinessText {
			return api.Errorf(api.CodeInvalid, "the readiness is too long")
		}
		for _, list := range [][]string{r.NoSafetyNet, r.NotEnabled} {
			if len(list) > api.MaxBlocked || slices.ContainsFunc(list, func(s string) bool { return len(s) > maxReadinessText }) {
				return api.Errorf(api.CodeInvalid, "the readiness is too long")
			}
		}
		for _, b := range r.Blocked {
			if len(b.Gate)+len(b.Reason) > maxReadinessText {
				return api.Errorf(api.CodeInvalid, "the readiness is too long")
			}
		}
	}
	if s := req.Seeding; s != nil && !swarms.ValidSeeding(s) {
		return api.Errorf(api.CodeInvalid, "the list of seeded payloads is not valid")
	}
	if req.Link != nil && !sites.ValidLink(req.Link) {
		return api.Errorf(api.CodeInvalid, "the report about the link is not valid")
	}
	for _, s := range req.Swarms {
		tooLong := func(s api.SwarmSource) bool { return len(s.ID) > maxReadinessText }
		if len(s.Sources) > api.MaxSources || slices.ContainsFunc(s.Sources, tooLong) || !web.ValidInfoHash(s.InfoHash) {
			return api.Errorf(api.CodeInvalid, "the report about a swarm is not valid")
		}
	}
	for _, p := range req.Progress {
		if _, agent, _ := api.SplitCommandID(p.CommandID); agent != agentID {
			return api.Errorf(api.CodeDenied, "command %q is not for agent %s", p.CommandID, agentID)
		}
		if max(len(p.Waiting), len(p.Code)) > maxReadinessText {
			return api.Errorf(api.CodeInvalid, "the progress of a command is not valid")
		}
	}
	return nil
}

// catchUp waits until this node has applied the log up to index, which the agent has seen at
// another node: an agent must never get an older state than before. After catchUpWait it asks the
// leader for the end of the log. If that fails too it returns an error, with which the agent tries
// another node.
func (pl *Polls) catchUp(ctx context.Context, index uint64) error {
	if pl.replica.State().Applied() >= index {
		return nil
	}
	wait, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	if pl.replica.Cluster.WaitApplied(wait, index) == nil {
		return nil
	}
	// An entry that is committed now follows all that the agent can have seen. If its index is
	// lower, no honest node has told the agent that index: it would keep the agent away from
	// all of them.
	wait, cancel = context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	if _, err := pl.replica.Propose(wait, state.TypeConfirmTrust, state.ConfirmTrust{}); err != nil {
		return api.Errorf(api.CodeBehind, "node %s has not applied the log up to index %d yet", pl.replica.ID, index).WithHint("use another node")
	}
	return nil
}

// takeReports replicates the reports of an agent. resp tells the agent which were accepted.
func (pl *Polls) takeReports(ctx context.Context, agentID string, req *request, resp *api.PollResponse) error {
	reports := req.Reports
	if len(reports) == 0 {
		return nil
	}
	for i := range reports {
		trim(&reports[i])
	}
	propose := func(of state.AgentReports) (state.Result, error) {
		of.Earlier = req.protocol() < protocol.Announcing
		return pl.replica.Cluster.Propose(ctx, state.TypeReports, state.Reports{Agents: []state.AgentReports{of}})
	}
	res, err := propose(pl.replica.State().AbbreviateReports(agentID, reports))
	if err == nil && len(res.Errors) > 0 && res.Errors[0] != nil && api.CodeOf(res.Errors[0]) == api.CodeStale {
		res, err = propose(state.AgentReports{AgentID: agentID, Reports: reports})
	}
	if err != nil {
		return err
	}
	for i, rep := range reports {
		var refused *api.Error
		if i < len(res.Errors) {
			refused = res.Errors[i]
		}
		pl.logReport(ctx, agentID, &rep, res.Index, refused)
		if refused != nil {
			resp.Rejected = append(resp.Rejected, api.RejectedReport{ID: rep.ID, Error: refused})
			continue
		}
		if rep.State.Terminal() && pl.replica.Export.Traces() {
			if c, ok := pl.replica.State().Command(rep.CommandID); ok {
				pl.replica.TraceCommand(&c)
			}
		}
		resp.Accepted = append(resp.Accepted, rep.ID)
	}
	return nil
}

// trim cuts a report to its limits. The state machine would do the same, but the log would have all of it.
func trim(r *api.Report) {
	r.Inventory, r.Log = r.Inventory.Trim(), r.Log.Trim(r.State == api.StateSucceeded)
}

// logReport writes a line for each finished command and each refused report, but not for the successes of a large rollout.
// Lines for all steps would cost the node a sixth of a rollout, and the command has their times.
func (pl *Polls) logReport(ctx context.Context, agentID string, rep *api.Report, index uint64, refused *api.Error) {
	level, message := hclog.Debug, telemetry.MessageReportCommitted
	rollout, _, _ := api.SplitCommandID(rep.CommandID)
	switch {
	case refused != nil:
		level, message = hclog.Warn, "report refused"
	case rep.State.Terminal() && (rep.State != api.StateSucceeded || pl.isSmall(rollout)):
		level = hclog.Info
	}
	if pl.log.GetLevel() > level {
		return
	}
	fields := []any{telemetry.KeyAgent, agentID, telemetry.KeyCommand, rep.CommandID, "state", string(rep.State), "index", index}
	if rep.Failure != nil {
		fields = append(fields, "failure", rep.Failure.String())
	}
	if refused != nil {
		fields = append(fields, telemetry.KeyError, refused.Message)
	}
	telemetry.For(pl.replica.CommandContext(ctx, rep.CommandID), pl.log).Log(level, message, fields...)
}

// lease leases commands to the agent and adds them to the response. It omits a command if its
// lease was not committed.
func (pl *Polls) lease(ctx context.Context, lease state.Lease, site state.Site, pending []api.Command, resp *api.PollResponse) error {
	if len(pending) == 0 {
		return nil
	}
	lease.NodeID, lease.Duration = pl.replica.ID, leaseTime
	if !lease.Announces { // otherwise the lease takes no turn
		lease.Site, lease.SiteSize, lease.Voter = site.Name, site.Size, site.Voter
	}
	for _, c := range pending {
		lease.CommandIDs = append(lease.CommandIDs, c.ID)
	}
	res, err := pl.replica.Cluster.Propose(ctx, state.TypeLease, lease)
	if err != nil {
		return err
	}
	for i, id := range lease.CommandIDs {
		if i < len(res.Errors) && res.Errors[i] != nil {
			continue // the command was cancelled or has finished in the meantime
		}
		if c, ok := pl.replica.State().Command(id); ok {
			c.Windows = pending[i].Windows // from the gate
			if lease.Announces {
				pl.replica.State().AddCommandTerms(&c, site)
			}
			resp.Commands = append(resp.Commands, c)
			if pl.log.IsDebug() {
				telemetry.For(api.WithCorrelation(ctx, c.CorrelationID), pl.log).Debug("command leased",
					telemetry.KeyAgent, lease.AgentID, telemetry.KeyCommand, id, "kind", string(c.Kind), "attempt", c.Attempt, "index", res.Index)
			}
		}
	}
	return nil
}
