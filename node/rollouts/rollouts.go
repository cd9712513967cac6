package rollouts

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/waits"
	"redflag/node/access"
	"redflag/node/commandarchive"
	"redflag/node/nodes"
	"redflag/node/presence"
	"redflag/node/replica"
	"redflag/node/view"
	"redflag/node/web"
)

// Rollouts has the handlers for rollouts, commands and pool tasks. It is safe for concurrent use.
type Rollouts struct {
	// DataCaps reports whether a new rollout downloads to a site with an allowance, and warns about the sites that
	// cannot afford it. Set it before the first request.
	DataCaps func(context.Context, api.CreateRolloutRequest) (limited bool, warnings []string)
	// Sites returns a function that names the site of an agent, and Reboots is that of package metadata. Set them
	// before the first request too.
	Sites   func(*view.View) func(agent string) string
	Reboots func(kind api.Kind, artifact, version string) api.RebootPolicy
	// BehindLinkOf is that of package sites. By default, each machine is alone.
	BehindLinkOf func(agent string) []string
	// IsDeb is that of package metadata, or nil.
	IsDeb func(artifact, version string) bool
	// SignedVersions is that of package metadata. By default, there are none.
	SignedVersions func() []api.TargetCustom
	// Usable is that of package metadata. Only readers with a scope need it.
	Usable func(context.Context) func(name, version string) bool

	replica  *replica.Replica
	nodes    *nodes.Nodes
	guard    *access.Guard
	presence *presence.Registry
	archive  *commandarchive.Archive
	log      hclog.Logger
}

// Config configures Rollouts. Every field is required.
type Config struct {
	Replica  *replica.Replica
	Nodes    *nodes.Nodes
	Guard    *access.Guard
	Presence *presence.Registry
	Archive  *commandarchive.Archive
	Logger   hclog.Logger
}

// New returns Rollouts.
func New(cfg Config) *Rollouts {
	return &Rollouts{
		replica: cfg.Replica, nodes: cfg.Nodes, guard: cfg.Guard, presence: cfg.Presence, archive: cfg.Archive, log: cfg.Logger,
		DataCaps:       func(context.Context, api.CreateRolloutRequest) (bool, []string) { return false, nil },
		BehindLinkOf:   func(string) []string { return nil },
		SignedVersions: func() []api.TargetCustom { return nil },
	}
}

// List returns a page of rollouts, the newest first. A cursor is the log index at which a rollout
// was created, so that new rollouts do not shift the pages.
func (ro *Rollouts) List(r *http.Request) (any, error) {
	limit, err := web.PageLimit(r)
	if err != nil {
		return nil, err
	}
	before := uint64(0)
	if after := r.URL.Query().Get("after"); after != "" {
		if before, err = strconv.ParseUint(after, 10, 64); err != nil || before == 0 {
			return nil, web.NotACursor(after)
		}
	}
	p, v := web.Page[api.Rollout]{Items: []api.Rollout{}}, view.Of(r.Context(), ro.replica)
	for more := true; more && len(p.Items) < limit; more = before > 0 {
		var items []api.Rollout
		items, before = ro.replica.State().RolloutsBefore(before, limit-len(p.Items))
		for i := range items {
			if items[i].Describe(time.Now()); v.Narrow(&items[i]) {
				p.Items = append(p.Items, items[i])
			}
		}
	}
	if before > 0 {
		p.Next = strconv.FormatUint(before, 10)
	}
	return p, nil
}

// Create creates a rollout.
func (ro *Rollouts) Create(r *http.Request, req api.CreateRolloutRequest) (any, error) {
	once, err := ro.guard.Once(r)
	if err != nil {
		return nil, err
	}
	if once != nil && req.ID == "" {
		req.ID = "r-" + once.ID
	}
	if err := req.Validate(); err != nil {
		return nil, err
	}
	entry, err := state.NewRollout(req, access.OperatorOf(r.Context()).Scope)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(ro.checkVisible(r.Context(), entry), ro.checkPlan(r.Context(), entry), ro.checkOneVersion(r.Context(), entry)); err != nil {
		return nil, err
	}
	entry.Renews = state.MayRenew(entry)
	warnings := ro.planForDataCaps(r.Context(), entry)
	members, ofSet := ro.membersOf(r.Context(), &entry)
	warnings = append(warnings, ofSet...)
	planned := ro.completed(r.Context(), entry, members)
	entry.Preferred = planned.Preferred
	warnings = append(warnings, ro.foresee(planned, members, time.Now())...)
	warnings = append(warnings, ro.rollbackWaits(r.Context(), &entry, members)...)
	warnings = append(warnings, ro.irreversibleWaits(r.Context(), &entry, members)...)
	created, err := ro.addRollout(r.Context(), entry)
	if err == nil {
		web.Warn(r.Context(), append(ro.replica.Unknown(r.Context(), entry.Selector), warnings...)...)
	}
	return created, err
}

// addRollout proposes a rollout. It replaces zero values in the plan by the defaults, so that
// nodes of other versions apply the same entry with the same result.
func (ro *Rollouts) addRollout(ctx context.Context, entry state.CreateRollout) (api.Rollout, error) {
	entry = entry.WithDefaults(ro.replica.State().Level())
	plan := entry.Plan
	if entry.RetryOf != "" && len(plan.Windows) > 0 && waits.NextOpening(waits.InZone(plan.Windows, "Etc/GMT+12"), time.Now()).IsZero() {
		return api.Rollout{}, api.Errorf(api.CodeConflict, "a retry keeps the window of its rollout, and that has passed").
			WithHint("create a rollout with a new --window; machines that have the version stay as they are")
	}
	if plan.Retries == nil {
		plan.Retries = api.DefaultRetries()
	}
	plan.Timeout, plan.Expiry = cmp.Or(plan.Timeout, api.DefaultTimeout), api.Duration(plan.RolloutExpiry())
	entry.CorrelationID, entry.CreatedBy = api.Correlation(ctx), access.OperatorOf(ctx).ID
	repeat := ro.replica.Repeats(ctx, func() bool { return ro.replica.State().InEffect(entry) })
	if repeat {
		return view.Of(ctx, ro.replica).Rollout(entry.ID)
	}
	res, err := ro.replica.Propose(ctx, state.TypeCreateRollout, entry)
	if err != nil {
		return api.Rollout{}, err
	}
	rollout, err := view.Of(ctx, ro.replica).Rollout(entry.ID)
	if err != nil {
		return api.Rollout{}, err
	}
	telemetry.For(ctx, ro.log).Info("rollout created", "rollout", entry.ID, "kind", string(entry.Kind),
		"artifact", entry.Artifact, "version", entry.Version, "agents", rollout.Agents, "waves", rollout.Waves,
		"rollback_of", entry.RollbackOf, "retry_of", entry.RetryOf, "index", res.Index)
	return rollout, nil
}

// Show returns a rollout. Its transfer statistics include the progress of running commands, as the
// agents have reported it in their last polls.
func (ro *Rollouts) Show(r *http.Request) (any, error) {
	v := view.Of(r.Context(), ro.replica)
	rollout, err := v.Rollout(r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	byRegion := map[string]*api.Transfer{}
	for i := range rollout.Regions {
		byRegion[rollout.Regions[i].Region] = &rollout.Regions[i].Transfer
	}
	for _, p := range ro.presence.Everywhere(r.Context(), presence.Query{Rollout: rollout.ID}) {
		for _, progress := range p.Progress {
			c, ok := ro.replica.State().Command(progress.CommandID)
			if !ok || c.RolloutID != rollout.ID || c.State.Terminal() || !v.Has(c.AgentID) {
				continue
			}
			rollout.Transfer.Add(progress.Transfer)
			if t := byRegion[c.Region]; t != nil {
				t.Add(progress.Transfer)
			}
		}
	}
	ro.explainWaiting(r.Context(), &rollout)
	ro.addRemaining(r.Context(), &rollout)
	if ro.IsDeb != nil && rollout.Kind.ChangesMachine() {
		rollout.InstallsDeb = ro.IsDeb(rollout.Artifact, cmp.Or(rollout.Undoes, rollout.Version))
	}
	return rollout, nil
}

// Cancel aborts a rollout, with its follow-ups and retries.
func (ro *Rollouts) Cancel(r *http.Request) (any, error) {
	id := r.PathValue("id")
	known, err := ro.steered(r.Context(), id)
	if err != nil {
		return nil, err
	}
	others := ro.replica.State().OthersOfVersion(id, access.OperatorOf(r.Context()).Scope)
	if err := ro.replica.Ensure(r.Context(), state.TypeCancelRollout, state.CancelRollout{ID: id}); err != nil {
		return nil, err
	}
	telemetry.For(r.Context(), ro.log).Info("rollout aborted", "rollout", id)
	web.Warn(r.Context(), append(ro.abortedToo(r.Context(), known, others), ro.stillInstalling(r.Context(), known, "abort")...)...)
	return view.Of(r.Context(), ro.replica).Rollout(id)
}

// steered returns a rollout that the operator of a request may steer.
func (ro *Rollouts) steered(ctx context.Context, id string) (api.Rollout, error) {
	r, err := view.Of(ctx, ro.replica).Rollout(id)
	if err == nil {
		err = access.MaySteer(ctx, ro.replica.State(), id)
	}
	return r, err
}

// ownOf returns those of some members of a rollout that are in the operator's scope, and their number. Members stay in
// their rollout when their labels change.
func (ro *Rollouts) ownOf(ctx context.Context, members []byte) ([]byte, int, error) {
	set, err := state.DecodeAgents(members)
	if err != nil {
		return nil, 0, err
	}
	if scope := access.OperatorOf(ctx).Scope; scope != nil {
		set.And(ro.replica.State().Selected(*scope))
		members, err = state.EncodeAgents(set)
	}
	return members, int(set.GetCardinality()), err
}

// Pause pauses a rollout, or the rollouts of an artifact: no further machine begins its change.
func (ro *Rollouts) Pause(r *http.Request) (any, error) {
	return ro.changeRollout(r, api.RolloutPause)
}

// Resume resumes a paused or halted rollout. It also releases the versions that a stopped patch set blocks.
func (ro *Rollouts) Resume(r *http.Request) (any, error) {
	return ro.changeRollout(r, api.RolloutResume)
}

func (ro *Rollouts) changeRollout(r *http.Request, action api.RolloutAction) (any, error) {
	var req api.ChangeRolloutRequest
	if err := web.Body(r, &req); err != nil {
		return nil, err
	}
	id := r.PathValue("id")
	scope := access.OperatorOf(r.Context()).Scope
	if _, known := ro.replica.State().Rollout(id); !known && action == api.RolloutPause {
		if ids := ro.replica.State().RolloutsUnderWay(id, scope); len(ids) > 0 {
			return ro.pauseArtifact(r.Context(), id, req.Reason, ids)
		}
		if scope == nil && len(ro.replica.State().AssignedVersions(id)) > 0 {
			return nil, api.Errorf(api.CodeConflict, "no rollout of %s is under way", id).WithHint("redflag rollout list shows how its rollouts have ended")
		}
	}
	ofBlock, blocks := ro.replica.State().BlockingRollout(id)
	releases := blocks && ro.replica.State().IsControllable(id, scope)
	if scope != nil && !releases { // for others the leader decides, which may know more than this node
		if _, err := ro.steered(r.Context(), id); err != nil {
			return nil, err
		}
	}
	entry := state.ChangeRollout{ID: id, Action: action, Reason: req.Reason}
	if err := ro.replica.Ensure(r.Context(), state.TypeChangeRollout, entry); err != nil {
		return nil, err
	}
	telemetry.For(r.Context(), ro.log).Info("rollout changed", "rollout", id, "action", string(action), "reason", req.Reason)
	changed, err := view.Of(r.Context(), ro.replica).Rollout(id)
	if releases && api.CodeOf(err) == api.CodeNotFound {
		return ofBlock, nil
	}
	if err == nil && action == api.RolloutPause {
		web.Warn(r.Context(), ro.stillInstalling(r.Context(), changed, "pause")...)
	}
	return changed, err
}

// pauseArtifact pauses the rollouts with these IDs by the name of their artifact. It returns the first, and names the others.
func (ro *Rollouts) pauseArtifact(ctx context.Context, artifact, reason string, ids []string) (any, error) {
	entry := state.ChangeRollout{ID: artifact, Action: api.RolloutPause, Reason: reason, OfArtifact: true}
	if _, err := ro.replica.Propose(ctx, state.TypeChangeRollout, entry); err != nil {
		return nil, err
	}
	telemetry.For(ctx, ro.log).Info("rollouts of an artifact paused", "artifact", artifact, "reason", reason)
	v := view.Of(ctx, ro.replica)
	for _, id := range ids[1:] {
		if !v.Foreign(id) {
			web.Warn(ctx, "rollout "+id+" of "+artifact+" is stopped too; to go on with it: redflag rollout resume "+id)
		}
	}
	first, err := v.Rollout(ids[0])
	if api.CodeOf(err) == api.CodeNotFound { // the pause has succeeded nevertheless
		return api.Rollout{ID: ids[0], Kind: api.KindInstall, Artifact: artifact, State: api.RolloutPaused, Reason: reason}, nil
	}
	return first, err
}
