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

// comparedRequests holds the checks that apply while the cluster's log level is below levelDerived (older versions).
// The checks compare some fields of an entry with the request. Released versions used these checks.
var comparedRequests = map[string]map[EntryType]check{
	"POST /v1/rollouts": checksByType(allowEntry(func(r requested[api.CreateRolloutRequest], e CreateRollout) bool {
		selector, err := r.body.Selector.Within(r.by.Scope)
		return err == nil && sameSelector(selector, e.Selector) && r.matchesIDAndCreator(r.body.ID, e) && matchesRequestedPlan(r.body.Plan, e.plan()) &&
			e.Kind == r.body.Kind && e.Artifact == r.body.Artifact && e.Version == r.body.Version && e.RollbackOf == "" && e.RetryOf == ""
	})),
	"POST /v1/rollouts/{id}/cancel": checksByType(allowEntry(func(r requested[none], e CancelRollout) bool {
		var of rolloutRow
		if e.ID != r.id || !r.tx.get(idKey(keyRollout, e.ID), &of) {
			return e.ID == r.id // allow the entry, so that apply can report that the rollout does not exist
		}
		selector, err := of.Selector.Within(r.by.Scope)
		return err == nil && sameSelector(selector, of.Selector)
	})),
	"POST /v1/rollouts/{id}/pause": checksByType(allowEntry(func(r requested[api.ChangeRolloutRequest], e ChangeRollout) bool {
		return e == ChangeRollout{ID: r.id, Action: api.RolloutPause, Reason: r.body.Reason}
	})),
	"POST /v1/rollouts/{id}/resume": checksByType(allowEntry(func(r requested[api.ChangeRolloutRequest], e ChangeRollout) bool {
		return e == ChangeRollout{ID: r.id, Action: api.RolloutResume, Reason: r.body.Reason}
	})),
	"POST /v1/rollouts/{id}/rollback": checksByType(allowEntry(func(r requested[none], e CancelRollout) bool {
		return e.ID == r.id
	}), allowEntry(func(r requested[api.RollbackRequest], e CreateRollout) bool {
		return e.RollbackOf == r.id && e.Version == "" && e.RetryOf == "" && r.matchesIDAndCreator(r.body.ID, e) && matchesRequestedPlan(r.body.Plan, e.plan()) &&
			r.tx.allCommandsInState(e.RollbackOf, e.Members, isSuccess)
	})),
	"POST /v1/rollouts/{id}/retry": checksByType(allowEntry(func(r requested[api.RetryRequest], e CreateRollout) bool {
		return e.RetryOf == r.id && r.matchesIDAndCreator(r.body.ID, e) && e.RollbackOf == "" && r.tx.retryKeepsPlan(e) && r.tx.retriesOnlyFailedAgents(e)
	})),
	"DELETE /v1/desired/{id}": checksByType(allowEntry(func(r requested[none], e Unassign) bool { return e.Rollout == r.id })),
	"POST /v1/commands/{id}/cancel": checksByType(allowEntry(func(r requested[none], e CancelCommand) bool {
		return e.CommandID == r.id
	})),
	"POST /v1/commands/{id}/retry": checksByType(allowEntry(func(r requested[api.RetryRequest], e CreateRollout) bool {
		return e.RetryOf == r.id && r.matchesIDAndCreator(r.body.ID, e) && e.RollbackOf == "" && r.tx.retryKeepsPlan(e)
	})),
	"POST /v1/pool/tasks": checksByType(allowEntry(func(r requested[api.PoolTaskRequest], e CreateRollout) bool {
		return r.matchesIDAndCreator(api.PoolRollout(r.body.ID, 1), e) && r.tx.targetsOnePoolAgent(e) &&
			e.Kind == r.body.Kind && e.Artifact == r.body.Artifact && e.Version == r.body.Version &&
			e.RollbackOf == "" && e.RetryOf == "" && matchesRequestedPlan(api.Plan{}, e.plan())
	})),
	"POST /v1/artifacts": checksByType(allowEntry(func(r requested[api.PublishRequest], e PublishArtifact) bool {
		return e.Artifact.Name == r.body.Name && e.Artifact.Version == r.body.Version && e.Role == r.body.Role &&
			isRequestedFile(r.body.Targets, &e.Targets)
	})),

	"DELETE /v1/nodes/{id}": checksByType(allowEntry(func(r requested[none], e RemoveNode) bool {
		since, _ := time.Parse(time.RFC3339, r.query.Get("since"))
		return e.ID == r.id && e.Stolen == (r.query.Get("stolen") == "true") && e.Since.Equal(since)
	})),
	"POST /v1/agents/{id}/revoke": checksByType(allowEntry(func(r requested[none], e RevokeAgent) bool { return e.ID == r.id }),
		allowEntry(func(r requested[none], e WithdrawAgent) bool { return e.AgentID == r.id })),
	"PATCH /v1/agents/{id}/labels": checksByType(allowEntry(func(r requested[api.LabelRequest], e LabelAgent) bool {
		return e.AgentID == r.id && maps.Equal(e.Set, r.body.Set) && slices.Equal(e.Remove, r.body.Remove)
	})),
	"PATCH /v1/settings": checksByType(allowEntry(func(r requested[api.SettingsChange], e EditSettings) bool {
		return e.Layer == r.body.Layer.String() && maps.Equal(e.Values, r.body.Values) && e.For == time.Duration(r.body.For) &&
			(r.body.IfVersion == 0 || e.IfVersion == r.body.IfVersion) && e.By == r.by.ID && e.Undoes == 0
	})),
	"POST /v1/settings/history/{change}/undo": checksByType(allowEntry(func(r requested[none], e EditSettings) bool {
		return strconv.FormatUint(e.Undoes, 10) == r.id && e.By == r.by.ID
	})),
	"POST /v1/tokens": checksByType(allowEntry(func(r requested[api.CreateTokenRequest], e CreateToken) bool {
		return e.Token.Kind == r.body.Kind && e.Token.Seats == r.body.Seats && e.TTL == time.Duration(r.body.TTL) &&
			maps.Equal(e.Token.Labels, r.body.Labels) && slices.Equal(e.Token.AllowLabels, r.body.AllowLabels) &&
			e.Token.Region == r.body.Region && e.Token.IDPrefix == r.body.IDPrefix && e.Token.Replaces == r.body.Replaces
	})),
	"DELETE /v1/tokens/{id}": checksByType(allowEntry(func(r requested[none], e RevokeToken) bool { return e.ID == r.id })),
	"PUT /v1/trust": checksByType(allowEntry(func(r requested[api.TrustUpdate], e PutTrust) bool {
		return isRequestedFile(r.body.Root, e.Root) && isRequestedFile(r.body.Targets, e.Targets) &&
			maps.EqualFunc(r.body.Roles, e.Roles, func(file []byte, m Metadata) bool { return isRequestedFile(file, &m) })
	})),
	"POST /v1/sealing-key/rotate": checksByType(allowEntry(func(requested[none], RotateSealingKey) bool { return true })),
	"POST /v1/trust/online-key":   checksByType(allowEntry(func(requested[none], PutOnlineKey) bool { return true })),
	"POST /v1/ca/rotate":          checksByType(allowEntry(func(_ requested[none], e ChangeCA) bool { return e.Stage == api.CASpread })),
	"POST /v1/ca/advance":         checksByType(allowEntry(func(r requested[none], e ChangeCA) bool { return r.tx.isNextCAStage(e) })),
	"POST /v1/operators": checksByType(allowEntry(func(r requested[api.CreateOperatorRequest], e PutOperator) bool {
		latest := r.tx.now.Add(time.Duration(r.body.TTL) + requestLife)
		return e.Operator.ID == r.body.ID && e.Operator.Role == r.body.Role && e.Operator.Token == r.body.Token && e.Renew == r.body.Renew && equalEncoded(e.Operator.Scope, r.body.Scope) &&
			!e.Operator.ExpiresAt.IsZero() && e.Operator.ExpiresAt.Before(latest) && e.Operator.CreatedBy == r.by.ID &&
			len(e.PublicKey) > 0 && bytes.Equal(e.PublicKey, r.body.PublicKey) && len(e.SecretHash) == 0
	})),
	"DELETE /v1/operators/{id}": checksByType(allowEntry(func(r requested[none], e RevokeOperator) bool { return e.ID == r.id })),
}

func checksByType(entries ...allowed) map[EntryType]check {
	return operatorRoute("", entries...).entries
}

// matchesIDAndCreator reports whether a new rollout has the requested ID, if one was requested, and names the
// operator as its creator.
func (r requested[B]) matchesIDAndCreator(id string, e CreateRollout) bool {
	return (id == "" || id == e.ID) && e.CreatedBy == r.by.ID
}

// matchesRequestedPlan reports whether got equals the requested plan, apart from defaults for the fields that the
// request left unset.
func matchesRequestedPlan(requested, got api.Plan) bool {
	if requested.Retries == nil {
		requested.Retries = got.Retries
	}
	requested.Timeout = cmp.Or(requested.Timeout, got.Timeout)
	requested.Expiry = cmp.Or(requested.Expiry, got.Expiry)
	return equalEncoded(requested, got)
}

// retriesOnlyFailedAgents reports whether a retry has the selector of the original rollout, and contains only agents
// on which that rollout failed.
func (t *tx) retriesOnlyFailedAgents(e CreateRollout) bool {
	var of rolloutRow
	return t.get(idKey(keyRollout, e.RetryOf), &of) && sameSelector(e.Selector, of.Selector) && t.allCommandsInState(e.RetryOf, e.Members, api.State.Failed)
}

// retryKeepsPlan reports whether a retry has the plan of the original rollout, without its waves, region order,
// failure limit and dynamic membership.
func (t *tx) retryKeepsPlan(e CreateRollout) bool {
	id, _, command := api.SplitCommandID(e.RetryOf)
	if !command {
		id = e.RetryOf
	}
	var of rolloutRow
	if !t.get(idKey(keyRollout, id), &of) {
		return true // allow the entry, so that apply can report that the command does not exist
	}
	plan := of.Plan
	plan.Waves = nil
	plan.RegionOrder = nil
	plan.MaxFailurePercent = 0
	plan.Dynamic = false
	return matchesRequestedPlan(plan, e.plan())
}

// isRequestedFile reports whether m has the bytes of the file that the operator sent, and the version number written
// in that file. With a wrong number, the operator's next file would be refused.
func isRequestedFile(requested []byte, m *Metadata) bool {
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
