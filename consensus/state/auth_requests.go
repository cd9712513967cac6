package state

import (
	"cmp"
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/api"
)

// requests lists the requests with which operators can change the replicated state: the
// route, the role that it needs, and the entries derived from it. Every node derives the entry
// when it applies a Signed entry, so the functions must be deterministic, and changing
// them needs a new entry level.
//
// Each function returns the entry derived from the signed request. The node that received the
// request can choose only the fields that the function copies from the proposed entry, such as the ID of a
// new object or the secret of an enrolment token.
var requests = []request{
	operatorRoute("POST /v1/rollouts", deriveEntry(func(r requested[api.CreateRolloutRequest], got CreateRollout) (CreateRollout, bool) {
		want, err := NewRollout(r.body, r.by.Scope)
		return r.withNodeDefaults(want, got), err == nil
	})).withScopeRule(scopeRuleByBody(scopeChecker.checkRollout)),
	operatorRoute("POST /v1/rollouts/{id}/cancel", deriveEntry(func(r requested[none], _ CancelRollout) (CancelRollout, bool) {
		var of rolloutRow
		if !r.tx.get(idKey(keyRollout, r.id), &of) {
			return CancelRollout{r.id}, true // allow the entry, so that apply can report that the rollout does not exist
		}
		selector, err := of.Selector.Within(r.by.Scope)
		return CancelRollout{r.id}, (err == nil && sameSelector(selector, of.Selector)) || r.mayControl(r.id)
	})).allowScoped(),
	operatorRoute("POST /v1/rollouts/{id}/pause", deriveEntry(derivePause)).allowScoped(),
	operatorRoute("POST /v1/rollouts/{id}/resume", deriveEntry(func(r requested[api.ChangeRolloutRequest], _ ChangeRollout) (ChangeRollout, bool) {
		return ChangeRollout{ID: r.id, Action: api.RolloutResume, Reason: r.body.Reason}, r.mayControl(r.id)
	})).allowScoped(),
	operatorRoute("POST /v1/rollouts/{id}/rollback", deriveEntry(deriveAbortForRollback), deriveEntry(deriveRollback)).allowScoped(),
	operatorRoute("POST /v1/rollouts/{id}/retry", deriveEntry(func(r requested[api.RetryRequest], got CreateRollout) (CreateRollout, bool) {
		of, ok := r.tx.originalRollout(r.id)
		return r.withNodeDefaults(NewRetry(r.body, of, got.Members), got), ok && r.tx.allCommandsInState(r.id, got.Members, api.State.Failed) && r.mayControl(r.id) && r.areAgentsInScope(got.Members)
	})).withScopeRule(scopeRuleByID(scopeChecker.checkRetry)),
	operatorRoute("DELETE /v1/desired/{id}", deriveEntry(func(r requested[none], _ Unassign) (Unassign, bool) { return Unassign{r.id}, r.mayControl(r.id) })).allowScoped(),
	operatorRoute("POST /v1/commands/{id}/cancel", deriveEntry(func(r requested[none], _ CancelCommand) (CancelCommand, bool) {
		return CancelCommand{r.id}, r.mayControl(r.id)
	})).allowScoped(),
	operatorRoute("POST /v1/commands/{id}/retry", deriveEntry(func(r requested[api.RetryRequest], got CreateRollout) (CreateRollout, bool) {
		id, _, _ := api.SplitCommandID(r.id)
		of, ok := r.tx.originalRollout(id)
		if !ok {
			// Allow the entry, so that apply can report that the command does not exist.
			return got, r.by.Scope == nil && got.RetryOf == r.id
		}
		// The command's rollout must be in scope too, because the retry counts for that rollout and skips its waves.
		return r.withNodeDefaults(NewCommandRetry(r.body, of, r.id), got), r.mayControl(r.id) && r.mayControl(id)
	})).withScopeRule(scopeRuleByID(scopeChecker.checkRetry)),
	operatorRoute("POST /v1/pool/tasks", deriveEntry(func(r requested[api.PoolTaskRequest], got CreateRollout) (CreateRollout, bool) {
		return r.withNodeDefaults(NewPoolTask(r.body, 1, got.Selector), got), r.tx.targetsOnePoolAgent(got)
	})),
	operatorRoute("POST /v1/events/{id}/acknowledge", deriveHandleEvent(false)).allowScoped(),
	operatorRoute("POST /v1/events/{id}/resolve", deriveHandleEvent(true)).allowScoped(),
	operatorRoute("POST /v1/acceptances", deriveEntry(func(r requested[api.AcceptRequest], _ Accept) (Accept, bool) {
		want, err := NewException(r.body, r.by)
		return want, err == nil
	})).withScopeRule(scopeRuleByBody(scopeChecker.checkNewException)),
	operatorRoute("DELETE /v1/acceptances/{id}", deriveEntry(func(r requested[none], _ WithdrawException) (WithdrawException, bool) {
		id, err := strconv.Atoi(r.id)
		return WithdrawException{id, r.by.ID}, err == nil
	})).withScopeRule(scopeRuleByID(scopeChecker.checkWithdrawException)),
	operatorRoute("POST /v1/patchsets/days/{id}/seen", deriveEntry(func(r requested[api.SeenLateRequest], _ SeeLate) (SeeLate, bool) {
		return SeeLate{Rollout: r.id, Agents: r.body.Agents}, true
	})),
	operatorRoute("PUT /v1/policies/{name}/report", deriveEntry(func(r requested[api.PolicyReport], _ ReportPolicy) (ReportPolicy, bool) {
		return ReportPolicy{Name: r.id, By: r.by.ID, Report: r.body}, true
	})),
	operatorRoute("POST /v1/policies/{name}/pause", deriveEntry(func(r requested[api.PausePolicyRequest], _ PausePolicy) (PausePolicy, bool) {
		return PausePolicy{Name: r.id, By: r.by.ID, Reason: r.body.Reason}, true
	})),
	operatorRoute("POST /v1/policies/{name}/resume", deriveEntry(func(r requested[none], _ PausePolicy) (PausePolicy, bool) {
		return PausePolicy{Name: r.id, By: r.by.ID, Resume: true}, true
	})),
	operatorRoute("DELETE /v1/policies/{name}", deriveEntry(func(r requested[none], _ RemovePolicy) (RemovePolicy, bool) {
		return RemovePolicy{Name: r.id, By: r.by.ID, File: r.query.Get("path")}, true
	})),
	operatorRoute("PUT /v1/uploads/{sha256}").allowScoped(),
	operatorRoute("POST /v1/mirror/fetch"),
	operatorRoute("POST /v1/mirror/contents"),
	operatorRoute("POST /v1/mirror/check"),
	operatorRoute("POST /v1/patchsets/draft").allowScoped(),
	operatorRoute("PUT /v1/patchsets/proposal").allowScoped(),
	operatorRoute("POST /v1/deltas/forecast"),
	operatorRoute("POST /v1/artifacts", deriveEntry(func(r requested[api.PublishRequest], got PublishArtifact) (PublishArtifact, bool) {
		want, err := NewPublication(r.body, r.by.ID, r.node, got.Artifact.PublishedAt)
		if got.Artifact.PublishedBy == "" { // a node may omit the publisher, but cannot name someone else
			want.Artifact.PublishedBy = ""
		}
		want.Snapshot = got.Snapshot
		want.Timestamp = got.Timestamp
		return want, err == nil && r.tx.isPublicationInScope(&r.body, r.by.Scope)
	})).allowScoped(),
	operatorRoute("PUT /v1/trust/roles/{role}", deriveEntry(func(r requested[api.RoleUpdate], got PutTrust) (PutTrust, bool) {
		want := NewRoleUpdate(r.id, r.body)
		want.Snapshot = got.Snapshot
		want.Timestamp = got.Timestamp
		return want, true
	})),

	{pattern: "POST /v1/operators/self/upgrade", role: api.OperatorViewer, scoped: true},
	viewerRoute("DELETE /v1/sign-in", deriveEntry(func(r requested[none], _ SignOut) (SignOut, bool) { return SignOut{r.by.ID}, true })).allowScoped(),

	adminRoute("DELETE /v1/nodes/{id}", deriveEntry(func(r requested[none], got RemoveNode) (RemoveNode, bool) {
		since, _ := time.Parse(time.RFC3339, r.query.Get("since"))
		if since.Equal(got.Since) { // the same instant, possibly in another time zone
			since = got.Since
		}
		return RemoveNode{ID: r.id, Stolen: r.query.Get("stolen") == "true", Since: since}, true
	})),
	adminRoute("POST /v1/agents/{id}/revoke",
		deriveEntry(func(r requested[none], got RevokeAgent) (RevokeAgent, bool) {
			return RevokeAgent{r.id, got.Until}, true
		}),
		deriveEntry(func(r requested[none], _ WithdrawAgent) (WithdrawAgent, bool) { return WithdrawAgent{r.id}, true })).withScopeRule(scopeRuleByID(scopeChecker.checkAgent)),
	adminRoute("POST /v1/agents/{id}/admit", deriveEntry(func(r requested[api.AdmitRequest], _ AdmitAgent) (AdmitAgent, bool) {
		return NewAdmission(r.id, r.body), true
	})),
	adminRoute("PATCH /v1/agents/{id}/labels", deriveEntry(func(r requested[api.LabelRequest], _ LabelAgent) (LabelAgent, bool) {
		return LabelAgent{AgentID: r.id, Set: r.body.Set, Remove: r.body.Remove}, true
	})).withScopeRule(scopeRuleByBody(scopeChecker.checkLabelChange)),
	adminRoute("PUT /v1/agents/{id}/region", deriveEntry(func(r requested[api.MoveRequest], _ MoveAgent) (MoveAgent, bool) {
		return MoveAgent{AgentID: r.id, Region: r.body.Region}, true
	})).withScopeRule(scopeRuleByBody(scopeChecker.checkMove)),
	adminRoute("PATCH /v1/settings", deriveEntry(func(r requested[api.SettingsChange], got EditSettings) (EditSettings, bool) {
		// The proposing node may have taken the version from the If-Match header.
		r.body.IfVersion = cmp.Or(r.body.IfVersion, got.IfVersion)
		return NewSettings(r.body, r.by.ID, got.CorrelationID), true
	})).withScopeRule(scopeRuleByBody(scopeChecker.checkSettingsChange)),
	adminRoute("POST /v1/settings/history/{change}/undo", deriveEntry(func(r requested[none], got EditSettings) (EditSettings, bool) {
		change, err := strconv.ParseUint(r.id, 10, 64)
		return EditSettings{Undoes: change, By: r.by.ID, IfVersion: got.IfVersion, CorrelationID: got.CorrelationID}, err == nil
	})).withScopeRule(scopeRuleByID(scopeChecker.checkSettingsUndo)),
	adminRoute("POST /v1/tokens", deriveEntry(func(r requested[api.CreateTokenRequest], got CreateToken) (CreateToken, bool) {
		return NewToken(FillTokenFromScope(r.body, r.by.Scope), got.Token.ID, got.SecretHash), true
	})).withScopeRule(scopeRuleByBody(scopeChecker.checkCreateToken)),
	adminRoute("DELETE /v1/tokens/{id}", deriveEntry(func(r requested[none], _ RevokeToken) (RevokeToken, bool) { return RevokeToken{r.id}, true })).withScopeRule(scopeRuleByID(scopeChecker.checkRevokeToken)),
	adminRoute("PUT /v1/trust", deriveEntry(func(r requested[api.TrustUpdate], got PutTrust) (PutTrust, bool) {
		want := NewTrust(r.body)
		want.Snapshot = got.Snapshot
		want.Timestamp = got.Timestamp
		want.OnlineKey = got.OnlineKey
		return want, true
	})),
	// These routes replace keys. Only nodes can create the new keys, so the entries are not derived from the request.
	adminRoute("POST /v1/sealing-key/rotate", deriveEntry(func(_ requested[none], got RotateSealingKey) (RotateSealingKey, bool) { return got, true })),
	adminRoute("POST /v1/trust/online-key", deriveEntry(func(_ requested[none], got PutOnlineKey) (PutOnlineKey, bool) { return got, true })),
	adminRoute("POST /v1/ca/rotate", deriveEntry(func(_ requested[none], got ChangeCA) (ChangeCA, bool) { return got, got.Stage == api.CASpread })),
	adminRoute("POST /v1/ca/advance", deriveEntry(func(r requested[none], got ChangeCA) (ChangeCA, bool) { return got, r.tx.isNextCAStage(got) })),

	adminRoute("POST /v1/operators", deriveEntry(func(r requested[api.CreateOperatorRequest], got PutOperator) (PutOperator, bool) {
		// The proposing node computed this time from its own clock, which may be slightly off.
		expires := got.Operator.ExpiresAt
		latest := r.tx.now.Add(time.Duration(r.body.TTL) + requestLife)
		return NewOperator(r.body, r.by.ID, expires), !expires.IsZero() && expires.Before(latest) && len(r.body.PublicKey) > 0
	})),
	adminRoute("POST /v1/operators/{id}/extend", deriveEntry(func(r requested[api.ExtendOperatorRequest], _ ExtendOperator) (ExtendOperator, bool) {
		return NewExtension(r.id, r.body), true
	})),
	adminRoute("DELETE /v1/operators/{id}", deriveEntry(func(r requested[none], _ RevokeOperator) (RevokeOperator, bool) { return RevokeOperator{r.id}, true })),
	adminRoute("PUT /v1/providers/{name}", deriveEntry(func(r requested[api.Provider], _ PutProvider) (PutProvider, bool) {
		return PutProvider{r.body}, r.body.Name == r.id
	})),
	adminRoute("DELETE /v1/providers/{name}", deriveEntry(func(r requested[none], _ RemoveProvider) (RemoveProvider, bool) { return RemoveProvider{r.id}, true })),
}

// request describes one API route: who may call it, and which entries it may cause.
type request struct {
	pattern string // method and path, with one wildcard at most
	role    api.OperatorRole
	// scoped means that operators with a scope may use the route too. The route's scope rule or its entry checks then
	// enforce the scope.
	scoped  bool
	bound   scopeRule
	entries map[EntryType]check
}

func operatorRoute(pattern string, entries ...allowed) request {
	r := request{pattern: pattern, role: api.OperatorRuns, entries: map[EntryType]check{}}
	for _, e := range entries {
		r.entries[e.typ] = e.check
	}
	return r
}

func adminRoute(pattern string, entries ...allowed) request {
	r := operatorRoute(pattern, entries...)
	r.role = api.OperatorAdmin
	return r
}

func viewerRoute(pattern string, entries ...allowed) request {
	r := operatorRoute(pattern, entries...)
	r.role = api.OperatorViewer
	return r
}

// allowScoped returns a copy of the route that also admits operators with a scope (a limit to some machines).
func (r request) allowScoped() request {
	r.scoped = true
	return r
}

// withScopeRule returns a copy of the route that also admits operators with a scope (a limit to some machines), if
// their request passes the rule b.
func (r request) withScopeRule(b scopeRule) request {
	r.scoped = true
	r.bound = b
	return r
}

// requested is an operator's decoded request, against which an entry is checked.
type requested[B any] struct {
	tx    *tx
	by    api.Operator
	id    string // the value of the wildcard in the path
	node  string // the node that received the request
	query url.Values
	body  B
}

// none is the body type of requests whose body is ignored.
type none struct{}

// check reports whether an entry is what an operator's signed request asks for. id is the value of the wildcard in
// the request's path.
type check func(t *tx, by api.Operator, r *Signed, id string, e body) bool

type allowed struct {
	typ   EntryType
	check check
}

// deriveEntry returns a check that rebuilds an entry from the operator's request, and requires the proposed entry to
// equal the rebuilt one. build receives the proposed entry as got. From got it may copy only the fields that a node
// is allowed to choose.
func deriveEntry[B any, E body](build func(r requested[B], got E) (E, bool)) allowed {
	var typ E
	return allowed{typ.entryType(), func(t *tx, by api.Operator, signed *Signed, id string, e body) bool {
		r := requested[B]{tx: t, by: by, id: id, node: signed.Node}
		_, query, _ := strings.Cut(signed.Request.Path, "?")
		var err error
		if r.query, err = url.ParseQuery(query); err != nil {
			return false
		}
		if len(signed.Request.Body) > 0 && json.Unmarshal(signed.Request.Body, &r.body) != nil {
			return false
		}
		got, ok := e.(E)
		if !ok {
			return false
		}
		want, ok := build(r, got)
		return ok && equalEncoded(want, got)
	}}
}

// authorize refuses a change that does not follow from an operator's request, or that the
// operator may not make.
func (t *tx) authorize(by api.Operator, signed *Signed, change body) *api.Error {
	r := &signed.Request
	rule, id, ok := findRequest(r.Method, r.Path)
	switch check := rule.entries[change.entryType()]; {
	case !ok || check == nil:
		return api.Errorf(api.CodeDenied, "%.300s %.300s cannot cause an entry of type %d", r.Method, r.Path, change.entryType()).
			WithHint("if it should, add it to the requests of consensus/state")
	case by.Role.Rank() < rule.role.Rank():
		return api.Errorf(api.CodeDenied, "%s is a %s, this needs the role %s", by.ID, by.Role, rule.role)
	case ignoresWindows(change) && by.Role.Rank() < api.OperatorAdmin.Rank():
		return api.Errorf(api.CodeDenied, "%s has the role %s, and a rollout that ignores %s needs the role %s", by.ID, by.Role, api.SettingWindows, api.OperatorAdmin).
			WithHint("ask an admin, or create a rollout that waits for the windows")
	case by.Scope != nil && !rule.scoped:
		return api.Errorf(api.CodeDenied, "%s has a scope, and this is about all agents", by.ID)
	case !check(t, by, signed, id, change):
		return api.Errorf(api.CodeDenied, "the change is not what %s has requested with %.300s %.300s", by.ID, r.Method, r.Path).
			WithHint("the node that proposed it has changed it, or runs another version")
	}
	return t.machine.checkScope(t.get, by.Scope, r, t.now)
}

// ignoresWindows reports whether a change creates a rollout that ignores maintenance windows. That includes the retry
// of such a rollout, because a retry keeps the plan.
func ignoresWindows(change body) bool {
	rollout, ok := change.(CreateRollout)
	return ok && (rollout.plan().IgnoreWindows || rollout.plan().AtOnce)
}

// RequestRule returns the role that a route needs. scoped means that operators with a scope may use the route too.
// ok is false if the route does not change the replicated state.
func RequestRule(pattern string) (role api.OperatorRole, scoped, ok bool) {
	i := slices.IndexFunc(requests, func(r request) bool { return r.pattern == pattern })
	if i < 0 {
		return "", false, false
	}
	return requests[i].role, requests[i].scoped, true
}

// findRequest returns the route in the requests table that matches a method and a path. id is the value of the path's
// wildcard.
func findRequest(method, path string) (r request, id string, ok bool) {
	path, _, _ = strings.Cut(path, "?")
	have := strings.Split(path, "/")
	for _, r := range requests {
		verb, pattern, _ := strings.Cut(r.pattern, " ")
		if id, ok := matchPath(strings.Split(pattern, "/"), have); ok && verb == method {
			return r, id, true
		}
	}
	return request{}, "", false
}

func matchPath(pattern, path []string) (id string, ok bool) {
	if len(pattern) != len(path) {
		return "", false
	}
	for i, want := range pattern {
		if strings.HasPrefix(want, "{") {
			var err error
			if id, err = url.PathUnescape(path[i]); err != nil {
				return "", false
			}
		} else if want != path[i] {
			return "", false
		}
	}
	return id, true
}

// withNodeDefaults completes the requested rollout want with the values that the proposing node may choose, and
// copies those values from got, the proposed entry. The node chooses defaults for the unset fields of the plan, and
// the ID if the operator gave none.
func (r requested[B]) withNodeDefaults(want, got CreateRollout) CreateRollout {
	plan := want.plan()
	chosen := got.plan()
	if plan.Retries == nil {
		plan.Retries = chosen.Retries
	}
	if !r.tx.hasNewRules() { // nodes at Floor do not read these
		want.Anyway, plan.AtOnce, plan.NoFailures, plan.Force = false, false, false, false
	}
	want.Renews = got.Renews && MayRenew(want)
	plan.Timeout = cmp.Or(plan.Timeout, chosen.Timeout)
	plan.Expiry = cmp.Or(plan.Expiry, chosen.Expiry)
	want.ID = cmp.Or(want.ID, got.ID)
	want.CreatedBy = r.by.ID
	want.CorrelationID = got.CorrelationID
	want.Plan = &plan
	if !r.tx.hasNewRules() {
		return want.WithDefaults(Floor)
	}
	want.Preferred = got.Preferred
	return want.WithDefaults(Level)
}

// originalRollout returns the fields of a stored rollout that are needed to build its retry or rollback.
func (t *tx) originalRollout(id string) (api.Rollout, bool) {
	var of rolloutRow
	ok := t.get(idKey(keyRollout, id), &of)
	return api.Rollout{ID: of.ID, Kind: of.Kind, Artifact: of.Artifact, Version: of.Version, Selector: of.Selector, Plan: of.Plan}, ok
}
