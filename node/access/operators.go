package access

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/node/replica"
	"redflag/node/web"
)

// ListOperators answers all operators, and after them all who have signed in, each with the highest role of
// the sessions that are still valid.
func (g *Guard) ListOperators(*http.Request) (any, error) {
	out := []api.Operator{}
	for _, op := range g.replica.State().Operators() {
		out = append(out, op.Operator)
	}
	live := g.replica.State().LiveSessions(time.Now())
	for _, p := range g.replica.State().People() {
		if sessions := live[p.ID]; len(sessions) > 0 {
			highest := slices.MaxFunc(sessions, func(a, b api.Operator) int {
				return cmp.Or(cmp.Compare(a.Role.Rank(), b.Role.Rank()), a.ExpiresAt.Compare(b.ExpiresAt))
			})
			p.Role, p.Scope, p.ScopeOnly = highest.Role, highest.Scope, highest.ScopeOnly
		}
		out = append(out, p)
	}
	return out, nil
}

// Whoami answers the caller of the request.
func (g *Guard) Whoami(r *http.Request) (any, error) {
	cluster, err := g.replica.Founded()
	return api.Whoami{Operator: OperatorOf(r.Context()), ClusterID: cluster.ID}, err
}

// CreateOperator creates an operator with the public key in the request.
func (g *Guard) CreateOperator(r *http.Request, req api.CreateOperatorRequest) (any, error) {
	if err := req.Validate(); err != nil {
		return nil, err
	}
	entry := state.NewOperator(req, OperatorOf(r.Context()).ID, time.Now().Add(time.Duration(req.TTL)).UTC())
	if _, err := g.replica.Propose(r.Context(), state.TypePutOperator, entry); err != nil {
		return nil, err
	}
	op, _ := g.replica.State().Operator(req.ID)
	telemetry.For(r.Context(), g.log).Info("operator created", "operator", op.ID, "role", string(op.Role))
	if op.TakenOver {
		web.Warn(r.Context(), op.ID+" now ends when "+op.Person+" is revoked; to avoid that, let an admin with a key file renew it")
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
