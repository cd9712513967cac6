package access

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/telemetry"
	"redflag/node/replica"
	"redflag/node/web"
)

// ListOperators answers all operators, and after them all who have signed in.
func (g *Guard) ListOperators(*http.Request) (any, error) {
	out := []api.Operator{}
	for _, op := range g.replica.State().Operators() {
		out = append(out, op.Operator)
	}
	return append(out, g.replica.State().People()...), nil
}

// Whoami answers the caller of the request.
func (g *Guard) Whoami(r *http.Request) (any, error) {
	cluster, err := g.replica.Founded()
	return api.Whoami{Operator: OperatorOf(r.Context()), ClusterID: cluster.ID}, err
}

// CreateOperator creates an operator with the public key in the request.
func (g *Guard) CreateOperator(r *http.Request, req api.CreateOperatorRequest) (any, error) {
	key := g.withoutKey(r, &req)
	if err := req.Validate(); err != nil {
		return nil, err
	}
	entry := state.NewOperator(req, OperatorOf(r.Context()).ID, time.Now().Add(time.Duration(req.TTL)).UTC())
	if _, err := g.replica.Propose(r.Context(), state.TypePutOperator, entry); err != nil {
		return nil, err
	}
	op, _ := g.replica.State().Operator(req.ID)
	telemetry.For(r.Context(), g.log).Info("operator created", "operator", op.ID, "role", string(op.Role))
	if key != nil {
		return api.CreateOperatorResponse{Operator: op.Operator, Token: key.APIToken()}, nil
	}
	if req.Scope != nil {
		web.Warn(r.Context(), append(g.replica.Unknown(r.Context(), *req.Scope), OpenLabels(g.replica.State().Tokens(), req.Scope)...)...)
	}
	return op.Operator, nil
}

// ExtendOperator postpones the end of a yearly credential.
func (g *Guard) ExtendOperator(r *http.Request, req api.ExtendOperatorRequest) (any, error) {
	entry := state.NewExtension(r.PathValue("id"), req)
	if _, err := g.replica.Propose(r.Context(), state.TypeExtendOperator, entry); err != nil {
		return nil, err
	}
	op, _ := g.replica.State().Operator(entry.ID)
	telemetry.For(r.Context(), g.log).Info("credential extended", "operator", op.ID)
	return op.Operator, nil
}

// RecoverOperator creates an admin that the offline root keys have signed. The caller needs no
// credential: this is for a cluster whose operators are all revoked or have expired.
func (g *Guard) RecoverOperator(r *http.Request, req api.RecoverOperatorRequest) (any, error) {
	if refused := g.replica.State().CheckRecovery(&req, time.Now()); refused != nil {
		g.audit.Event(r, Stranger, "denied: "+r.Pattern, r.URL.Path, refused.Message)
		if limited := g.guesses.Failed(r); limited != nil {
			return nil, limited
		}
		return nil, refused
	}
	if _, err := g.replica.Propose(r.Context(), state.TypeRecoverOperator, state.RecoverOperator{Request: req}); err != nil {
		return nil, err
	}
	var named api.OperatorRecovery
	if err := json.Unmarshal(req.Recovery, &named); err != nil {
		return nil, err
	}
	op, _ := g.replica.State().Operator(named.ID)
	g.audit.Later(r, "root keys", "operator recovered", op.ID, "")
	telemetry.For(r.Context(), g.log).Warn("operator recovered with the root keys", "operator", op.ID)
	return op.Operator, nil
}

// UpgradeOperator replaces the caller's API token, which a version without keys has made, by a
// key.
func (g *Guard) UpgradeOperator(r *http.Request, req api.UpgradeOperatorRequest) (any, error) {
	id := OperatorOf(r.Context()).ID
	if replica.RequestOf(r.Context()) != nil {
		return nil, api.Errorf(api.CodeConflict, "operator %s has a key already", id)
	}
	if _, err := g.replica.Propose(r.Context(), state.TypeUpgradeOperator, state.UpgradeOperator{ID: id, PublicKey: req.PublicKey}); err != nil {
		return nil, err
	}
	telemetry.For(r.Context(), g.log).Info("API token replaced by a key", "operator", id)
	return nil, nil
}

// RevokeOperator makes an operator's key or token invalid, or ends a person's sessions.
func (g *Guard) RevokeOperator(r *http.Request) (any, error) {
	_, err := g.replica.Propose(r.Context(), state.TypeRevokeOperator, state.RevokeOperator{ID: r.PathValue("id")})
	for _, p := range g.replica.State().People() { // whoever has had a key signs in under its name and a number
		number, namesake := strings.CutPrefix(p.ID, r.PathValue("id")+"-")
		if _, notNumber := strconv.Atoi(number); namesake && notNumber == nil && p.RevokedAt.IsZero() {
			web.Warn(r.Context(), fmt.Sprintf("somebody with this name also signs in at %s; if that is the same person: redflag operator revoke %s", p.Provider, p.ID))
		}
	}
	return nil, err
}
