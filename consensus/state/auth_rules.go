package state

import (
	"maps"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/oidc/idtoken"
)

// The rules of an identity provider map the claims of an ID token to a role and a scope. This file evaluates them.

// matchesRule reports whether an ID token has all the claims that a rule requires.
func (p *Provider) matchesRule(rule api.ProviderRule, token *idtoken.Token) bool {
	has := token.Has
	if p.Extended {
		has = token.Matches
	}
	for claim, value := range rule.Claims {
		if !has(claim, value) {
			return false
		}
	}
	return true
}

// grantAccess returns the role and the scope that the provider's rules give an ID token. The first matching rule
// decides the role. That rule's scope is widened by the scopes of later matching rules with the same role. Later
// rules without a scope are skipped, so that a narrow rule can be an exception to a wide one. leftOut lists the
// scopes that could not be merged into one selector.
func (p *Provider) grantAccess(token *idtoken.Token) (granted api.ProviderRule, leftOut []api.Selector, ok bool) {
	first := slices.IndexFunc(p.Rules, func(rule api.ProviderRule) bool { return p.matchesRule(rule, token) })
	if first < 0 {
		return granted, nil, false
	}
	granted = p.Rules[first]
	if !p.Extended || granted.Scope == nil {
		return granted, nil, true
	}
	for _, rule := range p.Rules[first+1:] {
		if rule.Role != granted.Role || rule.Scope == nil || !p.matchesRule(rule, token) {
			continue
		}
		if both, ok := uniteScopes(*granted.Scope, *rule.Scope); ok {
			granted.Scope = &both
		} else {
			leftOut = append(leftOut, *rule.Scope)
		}
	}
	return granted, slices.DeleteFunc(leftOut, granted.Scope.Contains), true
}

// ScopesLeftOut returns the scopes that match an ID token but are missing from the token's session. A scope is left
// out if it cannot be merged with the other scopes into one selector. The function does not verify the token.
func (p *Provider) ScopesLeftOut(text string) []api.Selector {
	token, err := idtoken.Parse(text)
	if err != nil {
		return nil
	}
	_, leftOut, _ := p.grantAccess(token)
	return leftOut
}

// uniteScopes returns a selector that matches exactly the agents of a and of b, and reports whether such a selector
// exists. It exists if a contains b or b contains a. It also exists if a and b differ in only one term: the values of
// one label, the regions or the agents.
func uniteScopes(a, b api.Selector) (api.Selector, bool) {
	if a.Contains(b) {
		return a, true
	}
	if b.Contains(a) {
		return b, true
	}
	differing := 0
	sameTerms := len(a.Labels) == len(b.Labels)
	unite := func(x, y []string) []string {
		if (len(x) == 0) != (len(y) == 0) {
			sameTerms = false
		}
		if !slices.Equal(distinctValues(x), distinctValues(y)) {
			differing++
		}
		return distinctValues(slices.Concat(x, y))
	}
	both := api.Selector{Regions: unite(a.Regions, b.Regions), Agents: unite(a.Agents, b.Agents), Labels: maps.Clone(a.Labels)}
	for key, values := range a.Labels {
		others, ok := b.Labels[key]
		if !ok {
			return a, false
		}
		both.Labels[key] = strings.Join(unite(strings.Split(values, ","), strings.Split(others, ",")), ",")
	}
	return both, sameTerms && differing == 1 && both.Validate() == nil
}

func distinctValues(values []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(values)))
}

// checkRuleWildcards refuses rules with a wildcard (*) that could admit strangers, or that could never match.
func checkRuleWildcards(rules []api.ProviderRule) *api.Error {
	for _, rule := range rules {
		for _, claim := range slices.Sorted(maps.Keys(rule.Claims)) {
			if err := checkClaimWildcard(claim, rule.Claims[claim]); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkClaimWildcard(claim, value string) *api.Error {
	prefix, rest, found := strings.Cut(value, "*")
	isRef := claim == "ref" || claim == "ref_path"
	identifies := claim == "email" || claim == "hd" || strings.HasSuffix(claim, "_id")
	switch {
	case !found:
		return nil
	case identifies:
		return api.Errorf(api.CodeInvalid, "%s=%s: this claim takes no *, because a stranger's value can begin like yours", claim, value).
			WithHint("write one rule for each value, or match a group")
	case isRef && rest != "":
		return api.Errorf(api.CodeInvalid, "%s=%s would never fit: a * works only at the end", claim, value).WithHint("write %s=refs/tags/v*", claim)
	case value == "*", isRef && strings.HasPrefix("refs/", prefix):
		return api.Errorf(api.CodeInvalid, "%s=%s would fit every value", claim, value).WithHint("say how the value begins, as in ref=refs/tags/v*")
	}
	return nil
}
