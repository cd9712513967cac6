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

// NewRollout returns the entry for a requested rollout, with its selector narrowed to the operator's scope.
func NewRollout(req api.CreateRolloutRequest, scope *api.Selector) (CreateRollout, error) {
	selector, err := req.Selector.Within(scope)
	return CreateRollout{ID: req.ID, Kind: req.Kind, Artifact: req.Artifact, Version: req.Version, Selector: selector, Plan: &req.Plan, Reason: req.Reason}, err
}

// MayRenew reports whether a rollout may be extended instead of expiring. That is allowed for an install whose plan
// sets no expiry.
func MayRenew(e CreateRollout) bool { return e.Kind == api.KindInstall && e.plan().Expiry == 0 }

// NewRollback returns a rollout that undoes an earlier rollout (the parameter of). A requested selector is narrowed to
// the operator's scope. The caller adds the members.
func NewRollback(req api.RollbackRequest, of api.Rollout, scope *api.Selector) (e CreateRollout, err error) {
	e = CreateRollout{ID: req.ID, Kind: api.KindRollback, Artifact: of.Artifact, Selector: of.Selector, RollbackOf: of.ID, Plan: &req.Plan}
	if req.Selector != nil {
		e.OnlySelected = true
		e.Selector, err = req.Selector.Within(scope)
	}
	return e, err
}

// NewRetry returns a rollout that repeats another rollout on the given members. It keeps the windows, gates and time
// limits of the original, and has no waves. inheritPlan later copies the soak time (how long a machine must stay
// healthy after the change).
func NewRetry(req api.RetryRequest, of api.Rollout, members []byte) CreateRollout {
	plan := of.Plan
	plan.Waves = nil
	plan.RegionOrder = nil
	plan.DefaultWaves = false
	plan.DropFailureLimit()
	plan.Dynamic = false
	plan.Soak = 0
	plan.IgnoreWindowsUntil = time.Time{}
	return CreateRollout{
		ID: req.ID, Kind: of.Kind, Artifact: of.Artifact, Version: of.Version, Selector: of.Selector, RetryOf: of.ID, Members: members, Plan: &plan,
		Anyway: req.Anyway,
	}
}

// NewCommandRetry returns a rollout that repeats one command of another rollout, on that command's agent.
func NewCommandRetry(req api.RetryRequest, of api.Rollout, commandID string) CreateRollout {
	_, agent, _ := api.SplitCommandID(commandID)
	e := NewRetry(req, of, nil)
	e.Selector = api.Selector{Agents: []string{agent}}
	e.RetryOf = commandID
	return e
}

// NewPoolTask returns the rollout for one attempt at a task of the worker pool. agent selects the worker that the
// node has chosen.
func NewPoolTask(req api.PoolTaskRequest, attempt int, agent api.Selector) CreateRollout {
	return CreateRollout{
		ID: api.PoolRollout(req.ID, attempt), Kind: req.Kind, Artifact: req.Artifact, Version: req.Version, Selector: agent, Plan: &api.Plan{},
	}
}

// NewPublication returns the entry that publishes an artifact version, without the metadata that nodes sign. by is
// the operator, and node is the node that received the upload.
func NewPublication(req api.PublishRequest, by, node string, at time.Time) (PublishArtifact, error) {
	artifact, targets, err := SignedArtifact(req.Targets, req.Name, req.Version)
	artifact.PublishedBy = by
	artifact.OriginNode = node
	artifact.PublishedAt = at
	return PublishArtifact{Artifact: artifact, Targets: targets, Role: req.Role}, err
}

// NewTrust returns the entry that replaces the TUF metadata that operators sign. The caller adds the metadata that
// nodes sign.
func NewTrust(req api.TrustUpdate) PutTrust {
	e := PutTrust{Root: parseMetadata(req.Root), Targets: parseMetadata(req.Targets)}
	for _, file := range req.EarlierRoots {
		if m := parseMetadata(file); m != nil {
			e.EarlierRoots = append(e.EarlierRoots, *m)
		}
	}
	for role, file := range req.Roles {
		if e.Roles == nil {
			e.Roles = map[string]Metadata{}
		}
		if m := parseMetadata(file); m != nil {
			e.Roles[role] = *m
		}
	}
	return e
}

// NewSettings returns the entry for an operator's request to change settings.
func NewSettings(req api.SettingsChange, by, correlationID string) EditSettings {
	return EditSettings{
		Layer: req.Layer.String(), Values: req.Values, For: time.Duration(req.For), IfVersion: req.IfVersion, By: by, CorrelationID: correlationID,
	}
}

// NewToken returns the entry that creates an enrolment token. The calling node chooses the token's ID and secret.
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

// NewAdmission returns the entry that enrols an agent again after a restore, because the backup did not contain the
// agent.
func NewAdmission(agentID string, req api.AdmitRequest) AdmitAgent {
	return AdmitAgent{api.Agent{ID: agentID, Region: req.Region, Labels: req.Labels, KeyID: req.KeyID, Machine: req.Machine}}
}

// NewException returns the entry that records an operator's exception for updates that machines keep back. The
// exception's selector is narrowed to the operator's scope.
func NewException(req api.AcceptRequest, by api.Operator) (Accept, error) {
	var err error
	req.Selector, err = req.Selector.Within(by.Scope)
	return Accept{Request: req, By: by.ID}, err
}

// FillTokenFromScope fills in the region and the labels of a token request from the operator's scope, wherever the scope
// allows only one value.
func FillTokenFromScope(req api.CreateTokenRequest, scope *api.Selector) api.CreateTokenRequest {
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
