package state

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"redflag/api"
)

// maxZoneOffset is the largest difference between a time zone and UTC.
const maxZoneOffset = 14 * time.Hour

var freezeDay = regexp.MustCompile(`\d{4}-\d\d?-\d\d?`)

// freezeTimeRange returns when a change freeze starts and ends. If the freeze names a time zone, the range is widened
// to cover all zones, because nodes may have different time zone databases.
func freezeTimeRange(freeze string) (from, until time.Time) {
	days := freezeDay.FindAllString(freeze, 2)
	if len(days) == 0 {
		return from, until
	}
	last := days[len(days)-1]
	from, _ = time.Parse("2006-1-2", days[0]) // ignore a parse error, as agents do
	until, _ = time.Parse("2006-1-2", last)
	if strings.HasSuffix(freeze, last) {
		return from, until.Add(day)
	}
	return from.Add(-maxZoneOffset), until.Add(day + maxZoneOffset)
}

// freezesWiderThanScope returns the current and future change freezes of an agent that do not belong to the
// operator's scope. These are the freezes that were set for a group of machines that reaches beyond the scope.
func (b scopeChecker) freezesWiderThanScope(a *api.Agent) (freezes []string) {
	layers := slices.DeleteFunc(b.index.settings.layersFor(a.Target()), func(l layerRow) bool {
		// Keep a settings layer with a blank freeze, because a blank value lifts the freezes of wider layers.
		return b.isLayerInScope(l.layer) && !isBlankFreeze(l.row.Values[api.SettingFreeze])
	})
	for freeze := range strings.SplitSeq(allFreezes(layers), ";") {
		freeze = strings.TrimSpace(freeze)
		if _, until := freezeTimeRange(freeze); until.After(b.now) {
			freezes = append(freezes, freeze)
		}
	}
	return freezes
}

func (b scopeChecker) checkKeepsFreezes(before, after *api.Agent) *api.Error {
	kept := b.freezesWiderThanScope(after)
	for _, freeze := range b.freezesWiderThanScope(before) {
		if !slices.Contains(kept, freeze) {
			return errBeyondScope("this would take %s out of the freeze %s, which is wider than your scope", before.ID, freeze)
		}
	}
	return nil
}

// overridesFreezes reports whether a rollout skips change freezes because it is urgent. It is false for kinds of
// rollout that never wait for a freeze.
func overridesFreezes(kind api.Kind, plan *api.Plan) bool {
	return plan.Urgent && kind != api.KindRollback && kind.ChangesMachine()
}

// BindingFreezes returns the change freezes that hold back urgent rollouts on an agent. An urgent rollout cannot
// override a freeze that is wider than its creator's scope. The result maps rollout IDs to current and future
// freezes, in the format of api.SettingFreeze. The function does not read the disk.
func (m *Machine) BindingFreezes(agentID string, now time.Time) (binding map[string]string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, ok := m.index.ordinals[agentID]
	if !ok {
		return nil
	}
	for _, r := range m.index.active {
		if r.row.UrgentWithin == nil || !r.hasUnfinishedCommand(ordinal) {
			continue
		}
		b := scopeChecker{m.index, m.readLocked, r.row.UrgentWithin, now}
		if freezes := b.freezesWiderThanScope(&m.index.rows[ordinal].Agent); len(freezes) > 0 {
			binding = cloneMap(binding)
			binding[r.row.ID] = strings.Join(freezes, "; ")
		}
	}
	return binding
}

// checkRollout refuses an urgent rollout that would override a change freeze that is wider than the scope. Future
// freezes are checked too if the rollout can run later. A rollout can run later if it has maintenance windows, or if
// it is dynamic (it takes in new machines).
func (b scopeChecker) checkRollout(_ string, req api.CreateRolloutRequest) *api.Error {
	if !overridesFreezes(req.Kind, &req.Plan) {
		return nil
	}
	agents := b.index.selectAgents(*b.scope)
	if !req.Selector.IsEmpty() { // an empty selector means the whole scope; see NewRollout
		agents.And(b.index.selectAgents(req.Selector))
	}
	later := len(req.Plan.Windows) > 0 || req.Plan.Dynamic
	for _, ordinal := range agents.ToArray() {
		for _, freeze := range b.freezesWiderThanScope(&b.index.rows[ordinal].Agent) {
			if from, _ := freezeTimeRange(freeze); later || !from.After(b.now) {
				return errBeyondScope("an urgent rollout would override the freeze %s, which is wider than your scope", freeze).
					WithHint("create one without --urgent, or ask an operator without a scope")
			}
		}
	}
	return nil
}

// checkRetry checks the retry of a rollout or a command like a new rollout, because a retry keeps the original plan.
func (b scopeChecker) checkRetry(id string) *api.Error {
	rollout, agent, isCommand := api.SplitCommandID(id)
	if !isCommand {
		rollout = id
	}
	var of rolloutRow
	b.get(idKey(keyRollout, rollout), &of) // an unknown rollout has an empty plan, which passes the check
	if isCommand {
		of.Selector = api.Selector{Agents: []string{agent}}
	}
	return b.checkRollout(id, api.CreateRolloutRequest{Kind: of.Kind, Selector: of.Selector, Plan: of.Plan})
}
