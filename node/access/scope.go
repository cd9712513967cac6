package access

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/web"
)

// InSight refuses a route that is closed to an operator who reads within a scope, and gives the scope to one that is
// Scoped. It must run inside of AsRole.
func (g *Guard) InSight(sight web.Sight, h web.Handler) web.Handler {
	return func(r *http.Request) (any, error) {
		op := OperatorOf(r.Context())
		switch scope := op.Sight(); {
		case scope == nil || sight == web.Common:
			return h(r)
		case sight == web.Scoped:
			return h(r.WithContext(web.WithScope(r.Context(), scope)))
		}
		if isRead(r) { // AsRole records the refusal of a change
			g.audit.Event(r, op.ID, "denied: "+r.Pattern, r.URL.Path, "the operator has a scope")
		}
		return nil, api.Errorf(api.CodeDenied, "%s may read about some agents only, and this is about the whole cluster", op.ID).WithHint(whoami)
	}
}

const whoami = "redflag operator whoami shows the scope"

// checkScoped refuses a change that is closed to scopes, or that crosses the border of the operator's.
func (g *Guard) checkScoped(op *api.Operator, r *http.Request) error {
	switch _, scoped, _ := state.RequestRule(r.Pattern); {
	case op.Scope == nil:
		return nil
	case !scoped:
		return api.Errorf(api.CodeDenied, "%s may act on some agents only, and this is about the whole cluster", op.ID).WithHint(whoami)
	}
	body, err := readBody(r)
	if err != nil {
		return err
	}
	if refused := g.replica.State().CheckScope(op.Scope, r.Method, r.URL.RequestURI(), body, time.Now()); refused != nil {
		return refused
	}
	return nil
}

// MaySteer refuses a rollout, a command or an assignment that reaches beyond the operator's scope.
func MaySteer(ctx context.Context, st *state.Machine, id string) error {
	if st.IsControllable(id, OperatorOf(ctx).Scope) {
		return nil
	}
	return api.Errorf(api.CodeDenied, "%s belongs to a rollout that reaches agents outside of your scope", id).WithHint("ask an operator without a scope; " + whoami)
}

// OpenLabels warns of the registration tokens with which a machine can choose a label of one of the scopes, and so move
// into it.
func OpenLabels(tokens []api.Token, scopes ...*api.Selector) (warnings []string) {
	for _, t := range tokens {
		if t.Revoked || t.Used >= t.Seats || time.Now().After(t.ExpiresAt) {
			continue
		}
		for _, key := range t.AllowLabels {
			if slices.ContainsFunc(scopes, func(s *api.Selector) bool { return s != nil && s.Labels[key] != "" }) {
				warnings = append(warnings, fmt.Sprintf("with the token %s a machine chooses its label %s, and so whose scope it is in; use tokens with --label %[2]s=VALUE instead", t.ID, key))
			}
		}
	}
	return warnings
}

// Scopes returns the scopes of the valid operators and of the providers' rules. Some are nil.
func Scopes(st *state.Machine) (all []*api.Selector) {
	for _, op := range st.Operators() {
		if op.Live(time.Now()) {
			all = append(all, op.Scope)
		}
	}
	for _, p := range st.Providers() {
		for _, rule := range p.Rules {
			all = append(all, rule.Scope)
		}
	}
	return all
}
