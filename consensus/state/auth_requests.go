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
// new object or the secret of a registration token.
var requests = []request{
	operators("POST /v1/rollouts", derive(func(r requested[api.CreateRolloutRequest], got CreateRollout) (CreateRollout, bool) {
		want, err := NewRollout(r.body, r.by.Scope)
		return r.complete(want, got), err == nil
	})).withScope(1).within(byBody(border.rollout)),
	operators("POST /v1/rollouts/{id}/cancel", derive(func(r requested[none], _ CancelRollout) (CancelRollout, bool) {
		var of rolloutRow
		if !r.tx.get(idKey(keyRollout, r.id), &of) {
			return CancelRollout{r.id}, true // apply reports that the rollout does not exist
		}
		selector, err := of.Selector.Within(r.by.Scope)
		return CancelRollout{r.id}, (err == nil && sameSelector(selector, of.Selector)) || (r.tx.uses(LevelAccess) && r.steers(r.id))
	})).withScope(1),
	operators("POST /v1/rollouts/{id}/pause", derive(func(r requested[api.ChangeRolloutRequest], _ ChangeRollout) (ChangeRollout, bool) {
		return ChangeRollout{ID: r.id, Action: api.RolloutPause, Reason: r.body.Reason}, r.steers(r.id)
	})).withScope(LevelAccess),
	operators("POST /v1/rollouts/{id}/resume", derive(func(r requested[api.ChangeRolloutRequest], _ ChangeRollout) (ChangeRollout, bool) {
		return ChangeRollout{ID: r.id, Action: api.RolloutResume, Reason: r.body.Reason}, r.steers(r.id)
	})).withScope(LevelAccess),
	operators("POST /v1/rollouts/{id}/rollback", derive(func(r requested[none], _ CancelRollout) (CancelRollout, bool) {
		return CancelRollout{r.tx.undoneWith(r.id)}, r.steers(r.id)
	}), derive(func(r requested[api.RollbackRequest], got CreateRollout) (CreateRollout, bool) {
		of, ok := r.tx.original(r.tx.undoneWith(r.id))
		return r.complete(NewRollback(r.body, of, got.Members), got), ok && r.steers(r.id) && r.reaches(got.Members) // the node knows which agents have the version
	})).withScope(LevelAccess),
	operators("POST /v1/rollouts/{id}/retry", derive(func(r requested[api.RetryRequest], got CreateRollout) (CreateRollout, bool) {
		of, ok := r.tx.original(r.id)
		return r.complete(NewRetry(r.body, of, got.Members), got), ok && r.tx.allIn(r.id, got.Members, api.State.Failed) && r.steers(r.id) && r.reaches(got.Members)
	})).withScope(LevelAccess).within(byID(border.retry)),
	operators("DELETE /v1/desired/{id}", derive(func(r requested[none], _ Unassign) (Unassign, bool) { return Unassign{r.id}, r.steers(r.id) })).withScope(LevelAccess),
	operators("POST /v1/commands/{id}/cancel", derive(func(r requested[none], _ CancelCommand) (CancelCommand, bool) {
		return CancelCommand{r.id}, r.steers(r.id)
	})).withScope(LevelAccess),
	operators("POST /v1/commands/{id}/retry", derive(func(r requested[api.RetryRequest], got CreateRollout) (CreateRollout, bool) {
		id, _, _ := api.SplitCommandID(r.id)
		of, ok := r.tx.original(id)
		if !ok {
			return got, r.by.Scope == nil && (got.RetryOf == r.id || !r.tx.uses(LevelAccess)) // apply reports that the command does not exist
		}
		return r.complete(NewCommandRetry(r.body, of, r.id), got), r.steers(r.id) && r.steers(id) // a retry counts for the rollout, and passes its waves
	})).withScope(LevelAccess).within(byID(border.retry)),
	operators("POST /v1/pool/tasks", derive(func(r requested[api.PoolTaskRequest], got CreateRollout) (CreateRollout, bool) {
		return r.complete(NewPoolTask(r.body, 1, got.Selector), got), r.tx.inPool(got)
	})),
	operators("POST /v1/events/{id}/acknowledge", handlesEvent(false)).withScope(levelScopes),
	operators("POST /v1/events/{id}/resolve", handlesEvent(true)).withScope(levelScopes),
	operators("POST /v1/acceptances", derive(func(r requested[api.AcceptRequest], _ Accept) (Accept, bool) {
		want, err := NewException(r.body, r.by)
		return want, err == nil
	})).within(byBody(border.accept)),
	operators("DELETE /v1/acceptances/{id}", derive(func(r requested[none], _ WithdrawException) (WithdrawException, bool) {
		id, err := strconv.Atoi(r.id)
		return WithdrawException{id, r.by.ID}, err == nil
	})).within(byID(border.withdrawException)),
	operators("POST /v1/patchsets/days/{id}/seen", derive(func(r requested[api.SeenLateRequest], _ SeeLate) (SeeLate, bool) {
		return SeeLate{Rollout: r.id, Agents: r.body.Agents}, true
	})),
	operators("PUT /v1/policies/{name}/report", derive(func(r requested[api.PolicyReport], _ ReportPolicy) (ReportPolicy, bool) {
		return ReportPolicy{Name: r.id, By: r.by.ID, Report: r.body}, true
	})),
	operators("POST /v1/policies/{name}/pause", derive(func(r requested[api.PausePolicyRequest], _ PausePolicy) (PausePolicy, bool) {
		return PausePolicy{Name: r.id, By: r.by.ID, Reason: r.body.Reason}, true
	})),
	operators("POST /v1/policies/{name}/resume", derive(func(r requested[none], _ PausePolicy) (PausePolicy, bool) {
		return PausePolicy{Name: r.id, By: r.by.ID, Resume: true}, true
	})),
	operators("DELETE /v1/policies/{name}", derive(func(r requested[none], _ RemovePolicy) (RemovePolicy, bool) {
		return RemovePolicy{Name: r.id, By: r.by.ID, File: r.query.Get("path")}, true
	})),
	operators("PUT /v1/uploads/{sha256}").withScope(levelJobs),
	operators("POST /v1/mirror/fetch"),
	operators("POST /v1/mirror/contents"),
	operators("POST /v1/mirror/check"),
	operators("POST /v1/patchsets/draft").withScope(levelScopes),
	operators("PUT /v1/patchsets/proposal").withScope(levelScopes),
	operators("POST /v1/deltas/forecast"),
	operators("POST /v1/artifacts", derive(func(r requested[api.PublishRequest], got PublishArtifact) (PublishArtifact, bool) {
		want, err := NewPublication(r.body, r.by.ID, r.node, got.Artifact.PublishedAt, r.tx.machine.Level())
		if got.Artifact.PublishedBy == "" { // a node may omit the publisher, but cannot name someone else
			want.Artifact.PublishedBy = ""
		}
		want.Snapshot, want.Timestamp = got.Snapshot, got.Timestamp
		return want, err == nil && r.tx.publishesInside(&r.body, r.by.Scope)
	})).withScope(levelJobs),
	operators("PUT /v1/trust/roles/{role}", derive(func(r requested[api.RoleUpdate], got PutTrust) (PutTrust, bool) {
		want := NewRoleUpdate(r.id, r.body)
		want.Snapshot, want.Timestamp = got.Snapshot, got.Timestamp
		return want, r.tx.uses(LevelWithdrawals)
	})),

	{pattern: "POST /v1/operators/self/upgrade", role: api.OperatorViewer, scopedFrom: 1},
	viewers("DELETE /v1/sign-in", derive(func(r requested[none], _ SignOut) (SignOut, bool) { return SignOut{r.by.ID}, true })).withScope(LevelAccess),

	admins("DELETE /v1/nodes/{id}", derive(func(r requested[none], got RemoveNode) (RemoveNode, bool) {
		since, _ := time.Parse(time.RFC3339, r.query.Get("since"))
		if since.Equal(got.Since) { // the same instant, possibly in another time zone
			since = got.Since
		}
		return RemoveNode{ID: r.id, Stolen: r.query.Get("stolen") == "true", Since: since}, true
	})),
	admins("POST /v1/agents/{id}/revoke",
		derive(func(r requested[none], got RevokeAgent) (RevokeAgent, bool) {
			return RevokeAgent{r.id, got.Until}, true
		}),
		derive(func(r requested[none], _ WithdrawAgent) (WithdrawAgent, bool) { return WithdrawAgent{r.id}, true })).within(byID(border.agent)),
	admins("POST /v1/agents/{id}/admit", derive(func(r requested[api.AdmitRequest], _ AdmitAgent) (AdmitAgent, bool) {
		return NewAdmission(r.id, r.body), true
	})),
	admins("PATCH /v1/agents/{id}/labels", derive(func(r requested[api.LabelRequest], _ LabelAgent) (LabelAgent, bool) {
		return LabelAgent{AgentID: r.id, Set: r.body.Set, Remove: r.body.Remove}, true
	})).within(byBody(border.label)),
	admins("PUT /v1/agents/{id}/region", derive(func(r requested[api.MoveRequest], _ MoveAgent) (MoveAgent, bool) {
		return MoveAgent{AgentID: r.id, Region: r.body.Region}, true
	})).within(byBody(border.move)),
	admins("PATCH /v1/settings", derive(func(r requested[api.SettingsChange], got EditSettings) (EditSettings, bool) {
		r.body.IfVersion = cmp.Or(r.body.IfVersion, got.IfVersion) // from the If-Match header
		return NewSettings(r.body, r.by.ID, got.CorrelationID), true
	})).within(byBody(border.settings)),
	admins("POST /v1/settings/history/{change}/undo", derive(func(r requested[none], got EditSettings) (EditSettings, bool) {
		change, err := strconv.ParseUint(r.id, 10, 64)
		return EditSettings{Undoes: change, By: r.by.ID, IfVersion: got.IfVersion, CorrelationID: got.CorrelationID}, err == nil
	})).within(byID(border.undoSettings)),
	admins("POST /v1/tokens", derive(func(r requested[api.CreateTokenRequest], got CreateToken) (CreateToken, bool) {
		return NewToken(TokenWithin(r.body, r.by.Scope), got.Token.ID, got.SecretHash), true
	})).within(byBody(border.createToken)),
	admins("DELETE /v1/tokens/{id}", derive(func(r requested[none], _ RevokeToken) (RevokeToken, bool) { return RevokeToken{r.id}, true })).within(byID(border.revokeToken)),
	admins("PUT /v1/trust", derive(func(r requested[api.TrustUpdate], got PutTrust) (PutTrust, bool) {
		want := NewTrust(r.body)
		want.Snapshot, want.Timestamp, want.OnlineKey = got.Snapshot, got.Timestamp, got.OnlineKey
		return want, true
	})),
	// These routes replace keys, which only nodes can create.
	admins("POST /v1/sealing-key/rotate", derive(func(_ requested[none], got RotateSealingKey) (RotateSealingKey, bool) { return got, true })),
	admins("POST /v1/trust/online-key", derive(func(_ requested[none], got PutOnlineKey) (PutOnlineKey, bool) { return got, true })),
	admins("POST /v1/ca/rotate", derive(func(_ requested[none], got ChangeCA) (ChangeCA, bool) { return got, got.Stage == api.CASpread })),
	admins("POST /v1/ca/advance", derive(func(r requested[none], got ChangeCA) (ChangeCA, bool) { return got, r.tx.continues(got) })),

	admins("POST /v1/operators", derive(func(r requested[api.CreateOperatorRequest], got PutOperator) (PutOperator, bool) {
		expires := got.Operator.ExpiresAt // based on the node's clock, which may be slightly off
		latest := r.tx.now.Add(time.Duration(r.body.TTL) + requestLife)
		if !r.tx.uses(LevelAccess) { // earlier versions ignore the field
			r.body.ScopeOnly = got.Operator.ScopeOnly
		}
		return NewOperator(r.body, r.by.ID, expires), !expires.IsZero() && expires.Before(latest) && len(r.body.PublicKey) > 0
	})),
	admins("POST /v1/operators/{id}/extend", derive(func(r requested[api.ExtendOperatorRequest], _ ExtendOperator) (ExtendOperator, bool) {
		return NewExtension(r.id, r.body), true
	})),
	admins("DELETE /v1/operators/{id}", derive(func(r requested[none], _ RevokeOperator) (RevokeOperator, bool) { return RevokeOperator{r.id}, true })),
	admins("PUT /v1/providers/{name}", derive(func(r requested[api.Provider], _ PutProvider) (PutProvider, bool) {
		return PutProvider{r.body}, r.body.Name == r.id
	})),
	admins("DELETE /v1/providers/{name}", derive(func(r requested[none], _ RemoveProvider) (RemoveProvider, bool) { return RemoveProvider{r.id}, true })),
}

// request is what operators can do with one route.
type request struct {
	pattern string // method and path, with one wildcard at most
	role    api.OperatorRole
	// scopedFrom is the level from which operators with a scope may send it too, or 0. Its bound or its entries check the scope.
	scopedFrom int
	bound      bound
	entries    map[EntryType]check
}

func operators(pattern string, entries ...allowed) request {
	r := request{pattern: pattern, role: api.OperatorRuns, entries: map[EntryType]check{}}
	for _, e := range entries {
		r.entries[e.typ] = e.check
	}
	return r
}

func admins(pattern string, entries ...allowed) request {
	r := operators(pattern, entries...)
	r.role = api.OperatorAdmin
	return r
}

func viewers(pattern string, entries ...allowed) request {
	r := operators(pattern, entries...)
	r.role = api.OperatorViewer
	return r
}

// withScope admits operators with a scope, from a level on.
func (r request) withScope(level int) request {
	r.scopedFrom = level
	return r
}

// within admits operators with a scope as far as a bound lets them. Bounds apply from levelScopes on.
func (r request) within(b bound) request {
	r.scopedFrom = cmp.Or(r.scopedFrom, levelScopes)
	r.bound = b
	return r
}

// requested is a request that an entry is checked against.
type requested[B any] struct {
	tx    *tx
	by    api.Operator
	id    string // the value of the wildcard in the path
	node  string // the node that received the request
	query url.Values
	body  B
}

// none is the body of requests whose body does not matter.
type none struct{}

// check reports whether an entry follows from a request. id is the value of the wildcard in
// its path.
type check func(t *tx, by api.Operator, r *Signed, id string, e body) bool

type allowed struct {
	typ   EntryType
	check check
}

// derive returns the check for an entry type: the entry must equal, in every field, what build returns
// for the operator's request. build copies from got only the fields that a node may choose.
func derive[B any, E body](build func(r requested[B], got E) (E, bool)) allowed {
	return allow(func(r requested[B], got E) bool {
		want, ok := build(r, got)
		return ok && equal(want, got)
	})
}

// allow returns the check of an entry type. follows reports whether the entry is what the
// operator has requested.
func allow[B any, E body](follows func(r requested[B], e E) bool) allowed {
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
		entry, ok := e.(E)
		return ok && follows(r, entry)
	}}
}

// authorize refuses a change that does not follow from an operator's request, or that the
// operator may not make.
func (t *tx) authorize(by api.Operator, signed *Signed, change body) *api.Error {
	r := &signed.Request
	rule, id, ok := findRequest(r.Method, r.Path)
	if ok && !t.uses(levelDerived) {
		rule.entries = comparedRequests[rule.pattern]
	}
	switch check := rule.entries[change.entryType()]; {
	case !ok || check == nil:
		return api.Errorf(api.CodeDenied, "%.300s %.300s cannot cause an entry of type %d", r.Method, r.Path, change.entryType()).
			WithHint("if it should, add it to the requests of consensus/state")
	case by.Role.Rank() < rule.role.Rank():
		return api.Errorf(api.CodeDenied, "%s is a %s, this needs the role %s", by.ID, by.Role, rule.role)
	case liftsWindows(change) && by.Role.Rank() < api.OperatorAdmin.Rank():
		return api.Errorf(api.CodeDenied, "%s has the role %s, and a rollout that ignores %s needs the role %s", by.ID, by.Role, api.SettingWindows, api.OperatorAdmin).
			WithHint("ask an admin, or create a rollout that waits for the windows")
	case by.Scope != nil && (rule.scopedFrom == 0 || !t.uses(rule.scopedFrom)):
		return api.Errorf(api.CodeDenied, "%s has a scope, and this is about all agents", by.ID)
	case !check(t, by, signed, id, change):
		return api.Errorf(api.CodeDenied, "the change is not what %s has requested with %.300s %.300s", by.ID, r.Method, r.Path).
			WithHint("the node that proposed it has changed it, or runs another version")
	}
	return t.machine.checkScope(t.get, by.Scope, r, t.now)
}

// liftsWindows reports whether a change does for one rollout what a change of api.SettingWindows would do. A retry does too,
// because it keeps the plan.
func liftsWindows(change body) bool {
	rollout, ok := change.(CreateRollout)
	return ok && rollout.plan().IgnoreWindows
}

// RequestRule returns which operators can make the request of a route, by its pattern. ok is
// false if the request changes nothing that is replicated. scopedFrom is the level from which operators with a
// scope can, or 0.
func RequestRule(pattern string) (role api.OperatorRole, scopedFrom int, ok bool) {
	i := slices.IndexFunc(requests, func(r request) bool { return r.pattern == pattern })
	if i < 0 {
		return "", 0, false
	}
	return requests[i].role, requests[i].scopedFrom, true
}

// findRequest returns the element of requests for a method and a path, and the value of the
// wildcard in it.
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

// complete fills in the parts of a requested rollout that the node chooses: the ID, unless the operator
// gave one, and the defaults for unset fields of the plan.
func (r requested[B]) complete(want, got CreateRollout) CreateRollout {
	plan, chosen := want.plan(), got.plan()
	if plan.Retries == nil {
		plan.Retries = chosen.Retries
	}
	want.Renews = got.Renews && MayRenew(want) // below LevelStops, nodes leave it out
	if !r.tx.uses(LevelAccess) {               // earlier versions ignore the field
		want.Reason = got.Reason
	}
	plan.NoTurns = plan.NoTurns && r.tx.uses(LevelStops)
	plan.Timeout, plan.Expiry = cmp.Or(plan.Timeout, chosen.Timeout), cmp.Or(plan.Expiry, chosen.Expiry)
	want.ID, want.CreatedBy, want.CorrelationID, want.Plan = cmp.Or(want.ID, got.ID), r.by.ID, got.CorrelationID, &plan
	return want
}

// original returns the fields of a rollout from which a retry or a rollback is built.
func (t *tx) original(id string) (api.Rollout, bool) {
	var of rolloutRow
	ok := t.get(idKey(keyRollout, id), &of)
	return api.Rollout{ID: of.ID, Kind: of.Kind, Artifact: of.Artifact, Version: of.Version, Selector: of.Selector, Plan: of.Plan}, ok
}
