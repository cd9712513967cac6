package events

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/node/nodes"
	"redflag/node/replica"
)

const (
	// round is the least time between two checks of rollouts and nodes. Without a change they follow the fleet's rounds.
	round = 2 * time.Second
	// maxFleetRound is the longest time between two checks of the nodes' observations, with the default of poll.idle.
	maxFleetRound = 20 * time.Second
	// scanPause, times the number of agents, is the time between checks for missing updates, which read the disk.
	// Small fleets are checked as often as the observations.
	scanPause = 10 * time.Millisecond
	// flapping is how often an event may be resolved within the quiet time. After that, the event
	// stays open instead.
	flapping = 2
)

// Watch records events until ctx ends. Only the leader may run it. A new leader continues with the
// unresolved events. Only the timers of problems that have not become events yet start again.
func (ev *Events) Watch(ctx context.Context) {
	var (
		rec                 = newRecorder(ev.cfg.Replica, ev.cfg.Logger)
		rollouts            = newRolloutWatch(&ev.results)
		agents              agentWatch
		lost                nodeWatch
		notifiers           notifierWatch
		nextFleet, nextScan time.Time
		blind               replica.Memo[uint64, []state.Finding]
	)
	others := nodes.Watch[Observation](ctx, ev.cfg.Nodes, pathObservation, ev.lookPause)
	defer others.Stop()
	backoff.Sleep(ctx, ev.cfg.Replica.Pause(round)) // a new leader first hears from the other nodes
	for next := range ev.cfg.Nodes.Rounds(ctx, round) {
		st, now := ev.cfg.Replica.State(), time.Now()
		isFleetRound := !now.Before(nextFleet)
		var blocks, policies []state.Finding
		if isFleetRound {
			nextFleet = now.Add(ev.fleetRound())
			seen := ev.gather(ctx, others)
			rollouts.noteActivity(st, seen, ev.cfg.Clock())
			rollouts.stuck.noteForecasts(ctx, seen, ev.cfg.WaitOf, ev.cfg.Clock())
			rec.record(ctx, now, AgentKinds, agents.find(st, seen, ev.clonesAcross(ctx, seen), now))
			rec.record(ctx, now, ownKinds, findOwn(st, seen))
			rec.record(ctx, now, []api.EventKind{api.EventNotifierSilent}, notifiers.find(st, ev.cfg.Clock()))
			blocks = findBlocks(st)
			policies = findPolicies(st, ev.cfg.Clock())
			if found, err := ev.Sites(); ev.checked(ctx, err) {
				rec.record(ctx, now, []api.EventKind{api.EventAllowanceLow, api.EventAllowanceWaiting, api.EventSiteCopies}, found)
			}
		}
		if !now.Before(nextScan) {
			nextScan = now.Add(max(ev.fleetRound(), scanPause*time.Duration(st.EnrolledAgents().GetCardinality())))
			if lacking, err := ev.MissingSince(ctx); ev.checked(ctx, err) {
				rec.record(ctx, now, []api.EventKind{api.EventSecurityOverdue}, findOverdue(st, lacking, ev.cfg.Clock()))
			}
			found, _ := blind.Get(st.Applied(), now, func() ([]state.Finding, error) {
				return append(stillBlind(st, findBlind(st, ev.cfg.Clock()), ev.cfg.Clock()), findDeferred(st)...), nil
			})
			rec.record(ctx, now, []api.EventKind{api.EventSecurityUnknown, api.EventRebootDeferred}, found)
		}
		rec.record(ctx, now, []api.EventKind{api.EventNodeLost}, lost.find(st, ev.cfg.Nodes.All(), agents.cutOff, now))
		if found, err := rollouts.find(st, ev.cfg.Clock()); ev.checked(ctx, err) {
			rec.record(ctx, now, rolloutKinds, found)
		}
		if isFleetRound { // after the halt that causes them, which a reader must get first
			rec.record(ctx, now, []api.EventKind{api.EventUpdatesBlocked}, blocks)
			rec.record(ctx, now, PolicyKinds, policies)
		}
		if next.Within(time.Until(nextFleet)); len(lost) > 0 || rec.takeFailed() {
			next.Again()
		}
	}
}

// checked reports whether a search for findings succeeded. After a failed search, the events stay as they are.
func (ev *Events) checked(ctx context.Context, err error) bool {
	if err != nil && ctx.Err() == nil && api.CodeOf(err) != api.CodeBehind {
		ev.cfg.Logger.Warn("looking for events failed", telemetry.KeyError, err)
	}
	return err == nil
}

// recorder turns findings into events. It decides how often operators are told about a problem.
type recorder struct {
	replica *replica.Replica
	log     hclog.Logger
	recent  map[state.EventKey]history // the problems that were found within the quiet time
	failed  bool                       // a change has failed since the last call of takeFailed
}

type history struct {
	found    time.Time // when the problem was last found
	resolved int
}

func newRecorder(rp *replica.Replica, log hclog.Logger) *recorder {
	return &recorder{replica: rp, log: log, recent: map[state.EventKey]history{}}
}

// record updates the unresolved events of the given kinds to match findings, which must be complete for
// these kinds. A change that fails is retried in the next round.
func (r *recorder) record(ctx context.Context, now time.Time, kinds []api.EventKind, findings []state.Finding) {
	st := r.replica.State()
	quiet := st.Settings().Duration(api.SettingEventsQuiet)
	maps.DeleteFunc(r.recent, func(_ state.EventKey, h history) bool { return now.Sub(h.found) >= quiet })
	found := map[state.EventKey]bool{}
	for _, f := range findings {
		if found[f.EventKey] { // several nodes have reported this finding
			continue
		}
		found[f.EventKey] = true
		r.recent[f.EventKey] = history{found: now, resolved: r.recent[f.EventKey].resolved}
		last, _ := st.LastEvent(f.EventKey)
		if step, ok := stepFor(&last, f, now.Add(-quiet)); ok {
			r.propose(ctx, step, f, &last)
		}
	}
	for _, e := range st.UnresolvedEvents() {
		if slices.Contains(kinds, e.Kind) && !found[e.EventKey] {
			r.resolve(ctx, e)
		}
	}
}

// stepFor returns the step, if any, that brings a key's last event in line with a finding. Newly affected agents
// are announced if the last announcement was before calm, or if an operator has acknowledged the event.
func stepFor(last *state.Event, f state.Finding, calm time.Time) (state.EventStep, bool) {
	if last.ID == 0 || last.State() == api.EventResolved {
		return state.StepOpen, true
	}
	news := !roaring.AndNot(decode(f.Agents), decode(last.Known)).IsEmpty()
	if news && (last.State() == api.EventAcknowledged || last.ChangedAt.Before(calm)) {
		return state.StepAnnounce, true
	}
	if hasNewCause(last, &f) {
		return state.StepAnnounce, true
	}
	f.Severity = last.Severity
	return state.StepUpdate, !f.Equal(&last.Finding)
}

// resolve resolves an event whose cause has gone. An event about agents that keeps flapping stays
// open instead, without agents, for the quiet time.
func (r *recorder) resolve(ctx context.Context, e *state.Event) {
	h, bare := r.recent[e.EventKey], state.Finding{EventKey: e.EventKey, Severity: e.Severity}
	switch {
	case h.resolved < flapping || !slices.Contains(AgentKinds, e.Kind):
		if r.propose(ctx, state.StepResolve, bare, e) {
			h.resolved++
			r.recent[e.EventKey] = h
		}
	case e.Count > 0:
		r.propose(ctx, state.StepUpdate, bare, e)
	}
}

func (r *recorder) propose(ctx context.Context, step state.EventStep, f state.Finding, last *state.Event) bool {
	_, err := r.replica.Propose(ctx, state.TypeRecordEvent, state.RecordEvent{Step: step, Finding: f, After: last.Seq})
	if err != nil && ctx.Err() == nil && api.CodeOf(err) != api.CodeStale {
		r.log.Warn("event not recorded", "kind", string(f.Kind), "subject", f.Subject, telemetry.KeyError, err)
	}
	r.failed = r.failed || err != nil
	return err == nil
}

func (r *recorder) takeFailed() (failed bool) {
	failed, r.failed = r.failed, false
	return failed
}

func finding(kind api.EventKind, subject string, severity api.Severity) state.Finding {
	return state.Finding{EventKey: state.EventKey{Kind: kind, Subject: subject}, Severity: severity}
}

// IsUnresolved reports whether an event of a kind and a subject is open or acknowledged.
func IsUnresolved(st *state.Machine, kind api.EventKind, subject string) bool {
	e, ok := st.LastEvent(state.EventKey{Kind: kind, Subject: subject})
	return ok && e.State() != api.EventResolved
}
