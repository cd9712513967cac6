package state

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// scopeChecker checks that a request affects only machines inside an operator's scope. The node that receives the
// request uses it to give a helpful error. Every node uses it again when it applies the change.
type scopeChecker struct {
	index *index
	get   getter
	scope *api.Selector // not nil
	now   time.Time
}

// scopeRule returns an error if a request affects machines outside of the operator's scope. id is the value of the
// wildcard in the request's path.
type scopeRule func(b scopeChecker, id string, body []byte) *api.Error

// scopeRuleByID builds a scope rule from a check that needs only the ID in the request's path.
func scopeRuleByID(decide func(scopeChecker, string) *api.Error) scopeRule {
	return func(b scopeChecker, id string, _ []byte) *api.Error { return decide(b, id) }
}

// scopeRuleByBody builds a scope rule from a check that also needs the request's decoded JSON body.
func scopeRuleByBody[B any](decide func(scopeChecker, string, B) *api.Error) scopeRule {
	return func(b scopeChecker, id string, body []byte) *api.Error {
		var req B
		if err := json.Unmarshal(body, &req); err != nil {
			return api.Errorf(api.CodeInvalid, "the body is not the JSON that this route wants: %v", err)
		}
		return decide(b, id, req)
	}
}

// CheckScope returns an error if a request affects machines outside of a scope. Applying the request would fail with
// the same error.
func (m *Machine) CheckScope(scope *api.Selector, method, path string, body []byte, now time.Time) *api.Error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.checkScope(m.readLocked, scope, &api.SignedRequest{Method: method, Path: path, Body: body}, now)
}

func (m *Machine) checkScope(get getter, scope *api.Selector, r *api.SignedRequest, now time.Time) *api.Error {
	rule, id, _ := findRequest(r.Method, r.Path)
	if scope == nil || rule.bound == nil {
		return nil
	}
	return rule.bound(scopeChecker{m.index, get, scope, now}, id, r.Body)
}

func errBeyondScope(format string, args ...any) *api.Error {
	return api.Errorf(api.CodeDenied, format, args...).WithHint("ask an admin without a scope; redflag operator whoami shows yours")
}

// errNotInScope returns a not-found error that does not reveal whether the object exists outside of the scope.
func errNotInScope(kind, id string) *api.Error {
	return api.Errorf(api.CodeNotFound, "there is no %s %.128q inside your scope", kind, id).WithHint("redflag operator whoami shows the scope")
}

func (b scopeChecker) checkAgent(id string) *api.Error {
	ordinal, ok := b.index.ordinals[id]
	if !ok || !b.scope.Matches(&b.index.rows[ordinal].Agent) {
		return errNotInScope("agent", id)
	}
	return nil
}

func (b scopeChecker) checkLabelChange(id string, req api.LabelRequest) *api.Error {
	if err := b.checkPoolLabels(req.Set, nil); err != nil {
		return err
	}
	return b.checkAgentChange(id, func(a *api.Agent) { a.Labels = withLabelChanges(a.Labels, req.Set, req.Remove) })
}

func (b scopeChecker) checkMove(id string, req api.MoveRequest) *api.Error {
	return b.checkAgentChange(id, func(a *api.Agent) { a.Region = req.Region })
}

// checkAgentChange checks a change to an agent's labels or region. The agent must be inside the operator's scope both
// before and after the change. The agent must not join a group that belongs to other operators. Nor may it escape a
// change freeze that is wider than the scope.
func (b scopeChecker) checkAgentChange(id string, change func(*api.Agent)) *api.Error {
	if err := b.checkAgent(id); err != nil {
		return err
	}
	before := b.index.rows[b.index.ordinals[id]].Agent
	after := before
	change(&after)
	if !b.scope.Matches(&after) {
		return errBeyondScope("this would move %s out of your scope", id)
	}
	return cmp.Or(b.checkReservedLabels(&before, &after), b.checkKeepsFreezes(&before, &after))
}

// checkPoolLabels refuses labels that would let a machine join the worker pool, because the pool runs tasks for the
// whole fleet. chosen lists the label keys whose values the machine may choose itself.
func (b scopeChecker) checkPoolLabels(labels map[string]string, chosen []string) *api.Error {
	members, _ := api.ParseSelector(b.index.clusterSettings().Get(api.SettingPoolMembers)) // an invalid selector matches no machine
	for _, key := range slices.Sorted(maps.Keys(members.Labels)) {
		given := slices.Contains(strings.Split(members.Labels[key], ","), labels[key])
		open := slices.Contains(chosen, key) || slices.Contains(chosen, api.AnyLabel)
		if (given || open) && b.scope.Labels[key] == "" {
			return errBeyondScope("with the label %s a machine can join the pool, which works for the whole fleet", key)
		}
	}
	return nil
}

func (b scopeChecker) checkCreateToken(_ string, req api.CreateTokenRequest) *api.Error {
	if req.Kind != api.TokenAgent {
		return errBeyondScope("an admin with a scope enrols agents only")
	}
	req = FillTokenFromScope(req, b.scope)
	if req.Replaces != "" {
		if err := b.checkReplacement(req.Replaces, req.Labels); err != nil {
			return err
		}
	}
	if !IsTokenInScope(NewToken(req, "", nil).Token, b.scope) {
		return errBeyondScope("the token could enrol machines outside of your scope").WithHint("choose --label and --region inside %s", b.scope)
	}
	enrolled := api.Agent{ID: "*", Region: req.Region, Labels: req.Labels}
	return cmp.Or(b.checkPoolLabels(req.Labels, req.AllowLabels), b.checkReservedLabels(&api.Agent{}, &enrolled))
}

// checkReplacement checks that the operator may replace the agent id with a new machine. The agent must be in the operator's
// scope. The new machine must not inherit a place in the worker pool, and its labels must not take it out of a change
// freeze that is wider than the scope.
func (b scopeChecker) checkReplacement(id string, newLabels map[string]string) *api.Error {
	var old agentRow // read the stored row, because the old agent may have been revoked
	if !b.get(idKey(keyAgent, id), &old) || !b.scope.Matches(&old.Agent) {
		return errNotInScope("agent", id)
	}
	next := old.Agent
	next.Labels = withLabelChanges(old.Agent.Labels, newLabels, nil)
	return cmp.Or(b.checkPoolLabels(next.Labels, nil), b.checkKeepsFreezes(&old.Agent, &next))
}

func (b scopeChecker) checkRevokeToken(id string) *api.Error {
	var row tokenRow
	if !b.get(idKey(keyToken, id), &row) || !IsTokenInScope(row.Token, b.scope) {
		return errNotInScope("token", id)
	}
	return nil
}

func (b scopeChecker) checkNewException(_ string, req api.AcceptRequest) *api.Error {
	if _, err := NewException(req, api.Operator{Scope: b.scope}); err != nil {
		return toAPIError(err)
	}
	for _, id := range req.Selector.Agents {
		if err := b.checkAgent(id); err != nil {
			return err
		}
	}
	return nil
}

func (b scopeChecker) checkWithdrawException(id string) *api.Error {
	var all []api.Acceptance
	b.get(keyExceptions, &all)
	for _, a := range all {
		if strconv.Itoa(a.ID) == id && b.index.belongsToScope(a.Selector, b.scope) {
			return nil
		}
	}
	return errNotInScope("exception", id)
}

func (b scopeChecker) checkSettingsChange(_ string, req api.SettingsChange) *api.Error {
	if !b.isLayerInScope(req.Layer) {
		return errBeyondScope("the layer %s is not inside your scope", req.Layer).
			WithHint("choose --label, --region or --agent inside %s; --label must include the labels of the scope", b.scope)
	}
	for _, key := range slices.Sorted(maps.Keys(req.Values)) {
		group, _, _ := strings.Cut(string(key), ".") // decide by the key's prefix, because nodes of different versions may have different schemas
		switch value := req.Values[key]; {
		case key == api.SettingFreeze && value != "" && isBlankFreeze(value):
			return errBeyondScope("a freeze that names no day would lift those of wider layers")
		case req.Layer.Kind == api.LayerRegion && group != "maintenance" && group != "agent":
			return errBeyondScope("%s of a region can apply to its nodes too", key)
		case group == "site" && b.sharesSiteWithOthers(agentsOfLayer(req.Layer)):
			return errBeyondScope("%s applies to a whole site, and one of these has machines outside of your scope", key)
		}
	}
	return nil
}

// checkSettingsUndo checks the undo of a settings change as if it were a new change that sets the old values.
func (b scopeChecker) checkSettingsUndo(id string) *api.Error {
	change, err := strconv.ParseUint(id, 10, 64)
	var done historyRow
	if err != nil || !b.get(historyKey(change), &done) {
		return errNotInScope("change", id)
	}
	layer, err := api.ParseSettingsLayer(done.Layer)
	if err != nil || !b.isLayerInScope(layer) {
		return errNotInScope("change", id)
	}
	old := map[api.SettingKey]string{}
	for _, edit := range done.Edits {
		old[edit.Key] = edit.Old
	}
	// The change replaced a temporary freeze, and the undo would also bring back the permanent freeze beneath it.
	if _, covered := done.Lasting[api.SettingFreeze]; covered {
		return errBeyondScope("change %d has replaced a temporary freeze", change).WithHint("set the freeze that you want")
	}
	return b.checkSettingsChange(id, api.SettingsChange{Layer: layer, Values: old})
}

func (b scopeChecker) isLayerInScope(l api.SettingsLayer) bool {
	agents := agentsOfLayer(l)
	return !agents.IsEmpty() && b.index.isInScope(agents, b.scope)
}

// agentsOfLayer returns a selector for the agents to which a settings layer (settings for a group of machines)
// applies. The selector is empty if the layer is for the whole cluster or for a node.
func agentsOfLayer(l api.SettingsLayer) api.Selector {
	switch l.Kind {
	case api.LayerRegion:
		return api.Selector{Regions: []string{l.Name}}
	case api.LayerAgent:
		return api.Selector{Agents: []string{l.Name}}
	default:
		return api.Selector{Labels: l.Labels}
	}
}

// sharesSiteWithOthers reports whether one of the selected agents is in a site that also has agents outside of the
// scope.
func (b scopeChecker) sharesSiteWithOthers(s api.Selector) bool {
	selected := b.index.selectAgents(s)
	others := roaring.AndNot(b.index.all, b.index.selectAgents(*b.scope))
	for label, agents := range b.index.byLabel {
		if strings.HasPrefix(label, siteLabel+"=") && agents.Intersects(selected) && agents.Intersects(others) {
			return true
		}
	}
	return false
}
