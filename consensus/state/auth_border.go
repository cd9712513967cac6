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

// border decides whether all machines that a change concerns are inside a scope. The node that receives a request asks
// it for a helpful refusal, and every node asks it again when it applies the change.
type border struct {
	index *index
	get   getter
	scope *api.Selector // not nil
	now   time.Time
}

// bound refuses a request that crosses a border. id is the value of the wildcard in its path.
type bound func(b border, id string, body []byte) *api.Error

// byID returns the bound of a request whose body does not matter.
func byID(decide func(border, string) *api.Error) bound {
	return func(b border, id string, _ []byte) *api.Error { return decide(b, id) }
}

// byBody returns the bound of a request with a JSON body.
func byBody[B any](decide func(border, string, B) *api.Error) bound {
	return func(b border, id string, body []byte) *api.Error {
		var req B
		if err := json.Unmarshal(body, &req); err != nil {
			return api.Errorf(api.CodeInvalid, "the body is not the JSON that this route wants: %v", err)
		}
		return decide(b, id, req)
	}
}

// CheckScope returns the error with which the state would refuse a request for crossing the border of a scope, or nil.
func (m *Machine) CheckScope(scope *api.Selector, method, path string, body []byte, now time.Time) *api.Error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.checkScope(m.readLocked, scope, &api.SignedRequest{Method: method, Path: path, Body: body}, now)
}

func (m *Machine) checkScope(get getter, scope *api.Selector, r *api.SignedRequest, now time.Time) *api.Error {
	rule, id, _ := findRequest(r.Method, r.Path)
	if scope == nil || rule.bound == nil || m.Level() < levelScopes {
		return nil
	}
	return rule.bound(border{m.index, get, scope, now}, id, r.Body)
}

func beyondScope(format string, args ...any) *api.Error {
	return api.Errorf(api.CodeDenied, format, args...).WithHint("ask an admin without a scope; redflag operator whoami shows yours")
}

// notInScope does not tell whether the object exists.
func notInScope(kind, id string) *api.Error {
	return api.Errorf(api.CodeNotFound, "there is no %s %.128q inside your scope", kind, id).WithHint("redflag operator whoami shows the scope")
}

func (b border) agent(id string) *api.Error {
	ordinal, ok := b.index.ordinals[id]
	if !ok || !b.scope.Matches(&b.index.rows[ordinal].Agent) {
		return notInScope("agent", id)
	}
	return nil
}

func (b border) label(id string, req api.LabelRequest) *api.Error {
	if err := b.pool(req.Set, nil); err != nil {
		return err
	}
	return b.changeAgent(id, func(a *api.Agent) { a.Labels = relabelled(a.Labels, req.Set, req.Remove) })
}

func (b border) move(id string, req api.MoveRequest) *api.Error {
	return b.changeAgent(id, func(a *api.Agent) { a.Region = req.Region })
}

// changeAgent refuses a change that takes an agent into the scope, out of it, to others, or out of a wider freeze.
func (b border) changeAgent(id string, change func(*api.Agent)) *api.Error {
	if err := b.agent(id); err != nil {
		return err
	}
	before := b.index.rows[b.index.ordinals[id]].Agent
	after := before
	change(&after)
	if !b.scope.Matches(&after) {
		return beyondScope("this would move %s out of your scope", id)
	}
	return cmp.Or(b.staysApart(&before, &after), b.keepsFreezes(&before, &after))
}

// pool refuses labels with which a machine would join the pool, which works for the whole fleet. chosen has the keys
// whose values the machine chooses itself.
func (b border) pool(labels map[string]string, chosen []string) *api.Error {
	members, _ := api.ParseSelector(b.index.clusterSettings().Get(api.SettingPoolMembers)) // an invalid one has no members
	for _, key := range slices.Sorted(maps.Keys(members.Labels)) {
		given := slices.Contains(strings.Split(members.Labels[key], ","), labels[key])
		open := slices.Contains(chosen, key) || slices.Contains(chosen, api.AnyLabel)
		if (given || open) && b.scope.Labels[key] == "" {
			return beyondScope("with the label %s a machine can join the pool, which works for the whole fleet", key)
		}
	}
	return nil
}

func (b border) createToken(_ string, req api.CreateTokenRequest) *api.Error {
	if req.Kind != api.TokenAgent {
		return beyondScope("an admin with a scope enrols agents only")
	}
	req = TokenWithin(req, b.scope)
	if req.Replaces != "" {
		if err := b.replace(req.Replaces, req.Labels); err != nil {
			return err
		}
	}
	if !TokenInside(NewToken(req, "", nil).Token, b.scope) {
		return beyondScope("the token could enrol machines outside of your scope").WithHint("choose --label and --region inside %s", b.scope)
	}
	enrolled := api.Agent{ID: "*", Region: req.Region, Labels: req.Labels}
	return cmp.Or(b.pool(req.Labels, req.AllowLabels), b.staysApart(&api.Agent{}, &enrolled))
}

// replace refuses a replacement that would inherit a place in the pool, or whose new labels end a wider freeze.
func (b border) replace(id string, newLabels map[string]string) *api.Error {
	var old agentRow // the index lacks revoked agents
	if !b.get(idKey(keyAgent, id), &old) || !b.scope.Matches(&old.Agent) {
		return notInScope("agent", id)
	}
	next := old.Agent
	next.Labels = relabelled(old.Agent.Labels, newLabels, nil)
	return cmp.Or(b.pool(next.Labels, nil), b.keepsFreezes(&old.Agent, &next))
}

func (b border) revokeToken(id string) *api.Error {
	var row tokenRow
	if !b.get(idKey(keyToken, id), &row) || !TokenInside(row.Token, b.scope) {
		return notInScope("token", id)
	}
	return nil
}

func (b border) accept(_ string, req api.AcceptRequest) *api.Error {
	if _, err := NewException(req, api.Operator{Scope: b.scope}); err != nil {
		return refusal(err)
	}
	for _, id := range req.Selector.Agents {
		if err := b.agent(id); err != nil {
			return err
		}
	}
	return nil
}

func (b border) withdrawException(id string) *api.Error {
	var all []api.Acceptance
	b.get(keyExceptions, &all)
	for _, a := range all {
		if strconv.Itoa(a.ID) == id && b.index.owned(a.Selector, b.scope) {
			return nil
		}
	}
	return notInScope("exception", id)
}

func (b border) settings(_ string, req api.SettingsChange) *api.Error {
	if !b.hasLayer(req.Layer) {
		return beyondScope("the layer %s is not inside your scope", req.Layer).
			WithHint("choose --label, --region or --agent inside %s; --label must include the labels of the scope", b.scope)
	}
	for _, key := range slices.Sorted(maps.Keys(req.Values)) {
		group, _, _ := strings.Cut(string(key), ".") // the schema can differ between nodes, so the name decides
		switch value := req.Values[key]; {
		case key == api.SettingFreeze && value != "" && namesNoDay(value):
			return beyondScope("a freeze that names no day would lift those of wider layers")
		case req.Layer.Kind == api.LayerRegion && group != "maintenance" && group != "agent":
			return beyondScope("%s of a region can apply to its nodes too", key)
		case group == "site" && b.sharesSite(agentsOfLayer(req.Layer)):
			return beyondScope("%s applies to a whole site, and one of these has machines outside of your scope", key)
		}
	}
	return nil
}

// undoSettings judges an undo as the change that sets the old values.
func (b border) undoSettings(id string) *api.Error {
	change, err := strconv.ParseUint(id, 10, 64)
	var done historyRow
	if err != nil || !b.get(historyKey(change), &done) {
		return notInScope("change", id)
	}
	layer, err := api.ParseSettingsLayer(done.Layer)
	if err != nil || !b.hasLayer(layer) {
		return notInScope("change", id)
	}
	old := map[api.SettingKey]string{}
	for _, edit := range done.Edits {
		old[edit.Key] = edit.Old
	}
	if _, covered := done.Lasting[api.SettingFreeze]; covered { // that value would return too
		return beyondScope("change %d has replaced a temporary freeze", change).WithHint("set the freeze that you want")
	}
	return b.settings(id, api.SettingsChange{Layer: layer, Values: old})
}

func (b border) hasLayer(l api.SettingsLayer) bool {
	agents := agentsOfLayer(l)
	return !agents.IsEmpty() && b.index.inside(agents, b.scope)
}

// agentsOfLayer returns the agents of a layer, or the empty selector for that of the cluster or of a node.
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

// sharesSite reports whether a selected agent has the label of a site with agents outside of the scope.
func (b border) sharesSite(s api.Selector) bool {
	selected := b.index.selected(s)
	others := roaring.AndNot(b.index.all, b.index.selected(*b.scope))
	for label, agents := range b.index.byLabel {
		if strings.HasPrefix(label, siteLabel+"=") && agents.Intersects(selected) && agents.Intersects(others) {
			return true
		}
	}
	return false
}
