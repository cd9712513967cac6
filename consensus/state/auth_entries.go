package state

import (
	"slices"
	"strings"
	"time"

	"redflag/api"
)

// These functions derive entries from operators' requests. A handler calls one of them to propose an entry,
// and the requests table calls the same function on every node to check that entry. The results are
// part of the replicated state, so changing them needs a new level.

// NewRollout returns the rollout that an operator with this scope has requested.
func NewRollout(req api.CreateRolloutRequest, scope *api.Selector) (CreateRollout, error) {
	selector, err := req.Selector.Within(scope)
	return CreateRollout{ID: req.ID, Kind: req.Kind, Artifact: req.Artifact, Version: req.Version, Selector: selector, Plan: &req.Plan, Reason: req.Reason}, err
}

// MayRenew reports whether a requested rollout waits for as long as it has work: an install without an expiry.
func MayRenew(e CreateRollout) bool { return e.Kind == api.KindInstall && e.plan().Expiry == 0 }

// NewRollback returns a rollout that undoes another rollout on the given members, a bitmap of agents.
func NewRollback(req api.RollbackRequest, of api.Rollout, members []byte) CreateRollout {
	return CreateRollout{
		ID: req.ID, Kind: api.KindRollback, Artifact: of.Artifact, Selector: of.Selector, RollbackOf: of.ID, Members: members, Plan: &req.Plan,
	}
}

// NewRetry returns a rollout that repeats another rollout on the given members. It keeps the windows, gates and
// time limits of the original, and has no waves. The state machine adds the soak; see inherit.
func NewRetry(req api.RetryRequest, of api.Rollout, members []byte) CreateRollout {
	plan := of.Plan
	plan.Waves, plan.RegionOrder, plan.MaxFailurePercent, plan.Dynamic = nil, nil, 0, false
	plan.Soak = 0
	plan.IgnoreWindowsUntil = time.Time{}
	return CreateRollout{
		ID: req.ID, Kind: of.Kind, Artifact: of.Artifact, Version: of.Version, Selector: of.Selector, RetryOf: of.ID, Members: members, Plan: &plan,
	}
}

// NewCommandRetry is NewRetry for one command of the rollout.
func NewCommandRetry(req api.RetryRequest, of api.Rollout, commandID string) CreateRollout {
	_, agent, _ := api.SplitCommandID(commandID)
	e := NewRetry(req, of, nil)
	e.Selector, e.RetryOf = api.Selector{Agents: []string{agent}}, commandID
	return e
}

// NewPoolTask returns the rollout for one attempt at a task, with the agent that the node has chosen.
func NewPoolTask(req api.PoolTaskRequest, attempt int, agent api.Selector) CreateRollout {
	return CreateRollout{
		ID: api.PoolRollout(req.ID, attempt), Kind: req.Kind, Artifact: req.Artifact, Version: req.Version, Selector: agent, Plan: &api.Plan{},
	}
}

// NewPublication returns a publication without the metadata that nodes sign. by is the operator, and
// node is the node that received the upload.
func NewPublication(req api.PublishRequest, by, node string, at time.Time, level int) (PublishArtifact, error) {
	artifact, targets, err := SignedArtifact(req.Targets, req.Name, req.Version, level)
	artifact.PublishedBy, artifact.OriginNode, artifact.PublishedAt = by, node, at
	return PublishArtifact{Artifact: artifact, Targets: targets, Role: req.Role}, err
}

// NewTrust returns a change of the metadata that operators sign, without the part that nodes sign.
func NewTrust(req api.TrustUpdate) PutTrust {
	e := PutTrust{Root: signedFile(req.Root), Targets: signedFile(req.Targets)}
	for _, file := range req.EarlierRoots {
		if m := signedFile(file); m != nil {
			e.EarlierRoots = append(e.EarlierRoots, *m)
		}
	}
	for role, file := range req.Roles {
		if e.Roles == nil {
			e.Roles = map[string]Metadata{}
		}
		if m := signedFile(file); m != nil {
			e.Roles[role] = *m
		}
	}
	return e
}

// NewSettings returns a change of settings by an operator.
func NewSettings(req api.SettingsChange, by, correlationID string) EditSettings {
	return EditSettings{
		Layer: req.Layer.String(), Values: req.Values, For: time.Duration(req.For), IfVersion: req.IfVersion, By: by, CorrelationID: correlationID,
	}
}

// NewToken returns a registration token. The node chooses its ID and its secret.
func NewToken(req api.CreateTokenRequest, id string, secretHash []byte) CreateToken {
	return CreateToken{Token: api.Token{
		ID: id, Kind: req.Kind, Seats: req.Seats, Labels: req.Labels, AllowLabels: req.AllowLabels, Region: req.Region, IDPrefix: req.IDPrefix,
		Replaces: req.Replaces,
	}, SecretHash: secretHash, TTL: time.Duration(req.TTL)}
}

// NewOperator returns the entry that creates or renews an operator. by is the admin who requested it.
func NewOperator(req api.CreateOperatorRequest, by string, expires time.Time) PutOperator {
	return PutOperator{Operator: api.Operator{
		ID: req.ID, Role: req.Role, Scope: req.Scope, ScopeOnly: req.ScopeOnly, Token: req.Token, CreatedBy: by, ExpiresAt: expires,
	}, PublicKey: req.PublicKey, Renew: req.Renew}
}

// NewAdmission returns the entry that enrols an agent which the cluster has lost in a restore.
func NewAdmission(agentID string, req api.AdmitRequest) AdmitAgent {
	return AdmitAgent{api.Agent{ID: agentID, Region: req.Region, Labels: req.Labels, KeyID: req.KeyID, Machine: req.Machine}}
}

// NewException returns the acceptance that an operator has requested, narrowed to the operator's scope.
func NewException(req api.AcceptRequest, by api.Operator) (Accept, error) {
	var err error
	req.Selector, err = req.Selector.Within(by.Scope)
	return Accept{Request: req, By: by.ID}, err
}

// TokenWithin completes the request for a token with the labels and the region for which a scope leaves no choice.
func TokenWithin(req api.CreateTokenRequest, scope *api.Selector) api.CreateTokenRequest {
	if scope == nil {
		return req
	}
	if req.Region == "" && len(scope.Regions) == 1 {
		req.Region = scope.Regions[0]
	}
	for key, value := range scope.Labels {
		_, given := req.Labels[key]
		if !given && !strings.Contains(value, ",") && !slices.Contains(req.AllowLabels, key) {
			req.Labels = cloneMap(req.Labels)
			req.Labels[key] = value
		}
	}
	return req
}
