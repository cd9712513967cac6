package issuer

import (
	"encoding/json"
	"slices"
	"strings"

	"golang.org/x/oauth2"

	"redflag/api"
)

// offers is what an issuer's description says that it supports.
type offers struct {
	Keys            string   `json:"jwks_uri"`
	Responses       []string `json:"response_types_supported"`
	Scopes          []string `json:"scopes_supported"`
	Algorithms      []string `json:"id_token_signing_alg_values_supported"`
	Challenges      []string `json:"code_challenge_methods_supported"`
	AuthMethods     []string `json:"token_endpoint_auth_methods_supported"`
	ClaimsParameter bool     `json:"claims_parameter_supported"`
}

// lacks reports whether a list of the description rules something out. Issuers may leave a list out.
func lacks(list []string, value string) bool { return len(list) > 0 && !slices.Contains(list, value) }

// Obstacles returns what the description says against signing in at p, and what to do about it.
func (i *Issuer) Obstacles(p *api.Provider) (found []string) {
	if lacks(i.offers.Algorithms, "RS256") && lacks(i.offers.Algorithms, "ES256") {
		found = append(found, "the issuer signs with neither RS256 nor ES256: switch one of them on")
	}
	if p.Kind != api.ProviderPeople {
		return found
	}
	if i.Endpoint().AuthURL == "" {
		return append(found, "the issuer has no page at which people sign in: for a pipeline, pass --jobs or --unbound")
	}
	needsCode := p.ClientID != "" || i.LacksImplicitFlow()
	lacksCode := i.Endpoint().TokenURL == "" || lacks(i.offers.Responses, "code") || lacks(i.offers.Challenges, "S256")
	if needsCode && lacksCode {
		found = append(found, "the issuer does not offer the code flow with PKCE (S256): switch it on")
	}
	for _, scope := range p.Scopes {
		if lacks(i.offers.Scopes, scope) {
			found = append(found, "the issuer does not list the scope "+scope+": if it refuses sign-ins, correct --oauth-scope")
		}
	}
	return found
}

// LacksImplicitFlow reports whether a browser can get an ID token only for a code.
func (i *Issuer) LacksImplicitFlow() bool { return lacks(i.offers.Responses, "id_token") }

// AuthStyle returns how a client identifies itself. Trying both styles could use up the code.
func (i *Issuer) AuthStyle(secret string) oauth2.AuthStyle {
	if secret != "" && lacks(i.offers.AuthMethods, "client_secret_post") {
		return oauth2.AuthStyleInHeader
	}
	return oauth2.AuthStyleInParams
}

// ScopesFor returns the issuer's scopes that are named after one of the claims, as groups often is.
func (i *Issuer) ScopesFor(claims []string) []string {
	return slices.DeleteFunc(slices.Clone(claims), func(claim string) bool { return !slices.Contains(i.offers.Scopes, claim) })
}

// Request returns the options that request claims for the ID token, if the issuer takes such requests.
func (i *Issuer) Request(claims []string) []oauth2.AuthCodeOption {
	if !i.offers.ClaimsParameter {
		return nil
	}
	return []oauth2.AuthCodeOption{oauth2.SetAuthURLParam("claims", ClaimsParameter(claims))}
}

// ClaimsParameter returns the request for some claims and the person's names; see OpenID Connect Core 5.5.
func ClaimsParameter(claims []string) string {
	wanted := map[string]any{"preferred_username": nil, "name": nil, "email": nil, "email_verified": nil}
	for _, claim := range claims {
		wanted[claim] = nil
	}
	text, _ := json.Marshal(map[string]any{"id_token": wanted}) // it cannot fail
	return string(text)
}

// ClaimsOf returns the claims that rules need, sorted. For a part such as realm_access.roles, that includes the whole.
func ClaimsOf(rules []api.ProviderRule) (claims []string) {
	for _, rule := range rules {
		for claim := range rule.Claims {
			claims = append(claims, claim)
			if whole, _, _ := strings.Cut(claim, "."); !strings.Contains(whole, ":") { // a URL has no parts
				claims = append(claims, whole)
			}
		}
	}
	slices.Sort(claims)
	return slices.Compact(claims)
}
