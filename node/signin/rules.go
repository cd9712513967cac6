package signin

import (
	"context"
	"fmt"
	"strings"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/web"
)

// warnOfScopes names the scopes that a new session lacks although their rules fit.
func (s *SignIn) warnOfScopes(ctx context.Context, req *api.SignInRequest) {
	p, _ := s.cfg.Replica.State().Provider(req.Provider)
	for _, scope := range p.ScopesLeftOut(req.Token) {
		web.Warn(ctx, fmt.Sprintf("this session does not reach %s: scopes add up only if they differ in the values of one term; ask an admin to use the same label in your rules", scope))
	}
}

// warnOfPatterns names the conditions in which a * is no pattern.
func warnOfPatterns(ctx context.Context, p *state.Provider) {
	for _, rule := range p.Rules {
		for claim, value := range rule.Claims {
			prefix, open := strings.CutSuffix(value, "*")
			if strings.Contains(prefix, "*") {
				web.Warn(ctx, fmt.Sprintf("in %s=%s, a * before the end matches only a *", claim, value))
			}
			if open && !p.Extended {
				web.Warn(ctx, fmt.Sprintf("in %s=%s, the * matches only a * until you have upgraded all nodes and repeated this command", claim, value))
			}
		}
	}
}
