package state

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"time"

	"redflag/api"
)

// comparedRequests holds the checks that apply below levelDerived. They compare some fields of an
// entry with the request. Released clusters applied their logs with these checks.
var comparedRequests = map[string]map[EntryType]check{
	"POST /v1/rollouts": compared(allow(func(r requested[api.CreateRolloutRequest], e CreateRollout) bool {
		selector, err := r.body.Selector.Within(r.by.Scope)
		return err == nil && sameSelector(selector, e.Selector) && r.chose(r.body.ID, e) && fills(r.body.Plan, e.plan()) &&
			e.Kind == r.body.Kind && e.Artifact == r.body.Artifact && e.Version == r.body.Version && e.RollbackOf == "" && e.RetryOf == ""
	})),
	"POST /v1/rollouts/{id}/cancel": compared(allow(func(r requested[none], e CancelRollout) bool {
		var of rolloutRow
		if e.ID != r.id || !r.tx.get(idKey(keyRollout, e.ID), &of) {
			return e.ID == r.id // apply answers that there is no such rollout
		}
		selector, err := of.Selector.Within(r.by.Scope)
		return err == nil && sameSelector(selector, of.Selector)
	})),
	"POST /v1/rollouts/{id}/pause": compared(allow(func(r requested[api.ChangeRolloutRequest], e ChangeRollout) bool {
		return e == ChangeRollout{ID: r.id, Action: api.RolloutPause, Reason: r.body.Reason}
	})),
	"POST /v1/rollouts/{id}/resume": compared(allow(func(r requested[api.ChangeRolloutRequest], e ChangeRollout) bool {
		return e == ChangeRollout{ID: r.id, Action: api.RolloutResume, Reason: r.body.Reason}
	})),
	"POST /v1/rollouts/{id}/rollback": compared(allow(func(r requested[none], e CancelRollout) bool {
		return e.ID == r.id
	}), allow(func(r requested[api.RollbackRequest], e CreateRollout) bool {
		return e.RollbackOf == r.id && e.Version == "" && e.RetryOf == "" && r.chose(r.body.ID, e) && fills(r.body.Plan, e.plan()) &&
			r.tx.allIn(e.RollbackOf, e.Members, succeeded)
	})),
	"POST /v1/rollouts/{id}/retry": compared(allow(func(r requested[api.RetryRequest], e CreateRollout) bool {
		return e.RetryOf == r.id && r.chose(r.body.ID, e) && e.RollbackOf == "" && r.tx.keepsPlan(e) && r.tx.keepsAgents(e)
	})),
	"DELETE /v1/desired/{id}": compared(allow(func(r requested[none], e Unassign) bool { return e.Rollout == r.id })),
	"POST /v1/commands/{id}/cancel": compared(allow(func(r requested[none], e CancelCommand) bool {
		return e.CommandID == r.id
	})),
	"POST /v1/commands/{id}/retry": compared(allow(func(r requested[api.RetryRequest], e CreateRollout) bool {
		return e.RetryOf == r.id && r.chose(r.body.ID, e) && e.RollbackOf == "" && r.tx.keepsPlan(e)
	})),
	"POST /v1/pool/tasks": compared(allow(func(r requested[api.PoolTaskRequest], e CreateRollout) bool {
		return r.chose(api.PoolRollout(r.body.ID, 1), e) && r.tx.inPool(e) &&
			e.Kind == r.body.Kind && e.Artifact == r.body.Artifact && e.Version == r.body.Version &&
			e.RollbackOf == "" && e.RetryOf == "" && fills(api.Plan{}, e.plan())
	})),
	"POST /v1/artifacts": compared(allow(func(r requested[api.PublishRequest], e PublishArtifact) bool {
		return e.Artifact.Name == r.body.Name && e.Artifact.Version == r.body.Version && e.Role == r.body.Role &&
			sameFile(r.body.Targets, &e.Targets)
	})),

	"DELETE /v1/nodes/{id}": compared(allow(func(r requested[none], e RemoveNode) bool {
		since, _ := time.Parse(time.RFC3339, r.query.Get("since"))
		return e.ID == r.id && e.Stolen == (r.query.Get("stolen") == "true") && e.Since.Equal(since)
	})),
	"POST /v1/agents/{id}/revoke": compared(allow(func(r requested[none], e RevokeAgent) bool { return e.ID == r.id }),
		allow(func(r requested[none], e WithdrawAgent) bool { return e.AgentID == r.id })),
	"PATCH /v1/agents/{id}/labels": compared(allow(func(r requested[api.LabelRequest], e LabelAgent) bool {
		return e.AgentID == r.id && maps.Equal(e.Set, r.body.Set) && slices.Equal(e.Remove, r.body.Remove)
	})),
	"PATCH /v1/settings": compared(allow(func(r requested[api.SettingsChange], e EditSettings) bool {
		return e.Layer == r.body.Layer.String() && maps.Equal(e.Values, r.body.Values) && e.For == time.Duration(r.body.For) &&
			(r.body.IfVersion == 0 || e.IfVersion == r.body.IfVersion) && e.By == r.by.ID && e.Undoes == 0
	})),
	"POST /v1/settings/history/{change}/undo": compared(allow(func(r requested[none], e EditSettings) bool {
		return strconv.FormatUint(e.Undoes, 10) == r.id && e.By == r.by.ID
	})),
	"POST /v1/tokens": compared(allow(func(r requested[api.CreateTokenRequest], e CreateToken) bool {
		return e.Token.Kind == r.body.Kind && e.Token.Seats == r.body.Seats && e.TTL == time.Duration(r.body.TTL) &&
			maps.Equal(e.Token.Labels, r.body.Labels) && slices.Equal(e.Token.AllowLabels, r.body.AllowLabels) &&
			e.Token.Region == r.body.Region && e.Token.IDPrefix == r.body.IDPrefix && e.Token.Replaces == r.body.Replaces
	})),
	"DELETE /v1/tokens/{id}": compared(allow(func(r requested[none], e RevokeToken) bool { return e.ID == r.id })),
	"PUT /v1/trust": compared(allow(func(r requested[api.TrustUpdate], e PutTrust) bool {
		return sameFile(r.body.Root, e.Root) && sameFile(r.body.Targets, e.Targets) &&
			maps.EqualFunc(r.body.Roles, e.Roles, func(file []byte, m Metadata) bool { return sameFile(file, &m) })
	})),
	"POST /v1/sealing-key/rotate": compared(allow(func(requested[none], RotateSealingKey) bool { return true })),
	"POST /v1/trust/online-key":   compared(allow(func(requested[none], PutOnlineKey) bool { return true })),
	"POST /v1/ca/rotate":          compared(allow(func(_ requested[none], e ChangeCA) bool { return e.Stage == api.CASpread })),
	"POST /v1/ca/advance":         compared(allow(func(r requested[none], e ChangeCA) bool { return r.tx.continues(e) })),
	"POST /v1/operators": compared(allow(func(r requested[api.CreateOperatorRequest], e PutOperator) bool {
		latest := r.tx.now.Add(time.Duration(r.body.TTL) + requestLife)
		return e.Operator.ID == r.body.ID && e.Operator.Role == r.body.Role && e.Operator.Token == r.body.Token && e.Renew == r.body.Renew && equal(e.Operator.Scope, r.body.Scope) &&
			!e.Operator.ExpiresAt.IsZero() && e.Operator.ExpiresAt.Before(latest) && e.Operator.CreatedBy == r.by.ID &&
			len(e.PublicKey) > 0 && bytes.Equal(e.PublicKey, r.body.PublicKey) && len(e.SecretHash) == 0
	})),
	"DELETE /v1/operators/{id}": compared(allow(func(r requested[none], e RevokeOperator) bool { return e.ID == r.id })),
}

func compared(entries ...allowed) map[EntryType]check { return operators("", entries...).entries }

// chose reports whether a new rollout has the ID that the operator chose, if there is one,
// and the operator's name.
func (r requested[B]) chose(id string, e CreateRollout) bool {
	return (id == "" || id == e.ID) && e.CreatedBy == r.by.ID
}

// fills reports whether got is the plan that was requested, with defaults for what it leaves
// open.
func fills(requested, got api.Plan) bool {
	if requested.Retries == nil {
		requested.Retries = got.Retries
	}
	requested.Timeout = cmp.Or(requested.Timeout, got.Timeout)
	requested.Expiry = cmp.Or(requested.Expiry, got.Expiry)
	return equal(requested, got)
}

// keepsAgents reports whether a rollout that repeats another one is for agents on which that has
// failed.
func (t *tx) keepsAgents(e CreateRollout) bool {
	var of rolloutRow
	return t.get(idKey(keyRollout, e.RetryOf), &of) && sameSelector(e.Selector, of.Selector) && t.allIn(e.RetryOf, e.Members, api.State.Failed)
}

// keepsPlan reports whether a rollout that repeats a command or a rollout has the plan of the
// original one, without what is about several agents.
func (t *tx) keepsPlan(e CreateRollout) bool {
	id, _, command := api.SplitCommandID(e.RetryOf)
	if !command {
		id = e.RetryOf
	}
	var of rolloutRow
	if !t.get(idKey(keyRollout, id), &of) {
		return true // apply answers that there is no such command
	}
	plan := of.Plan
	plan.Waves, plan.RegionOrder, plan.MaxFailurePercent, plan.Dynamic = nil, nil, 0, false
	return fills(plan, e.plan())
}

// sameFile reports whether m is the file that an operator has signed, with the version in it. With
// another version, the operator's next file could not follow.
func sameFile(requested []byte, m *Metadata) bool {
	if m == nil {
		return len(requested) == 0
	}
	var file struct {
		Signed struct {
			Version int64 `json:"version"`
		} `json:"signed"`
	}
	return bytes.Equal(m.Bytes, requested) && json.Unmarshal(requested, &file) == nil && file.Signed.Version == m.Version
}
