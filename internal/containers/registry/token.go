package registry

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"redflag/api"
)

type tokenKey struct{}

// HeaderToken is the header with which an agent passes a token on to a node.
const HeaderToken = "Redflag-Registry-Token"

// WithToken returns a context whose requests carry a registry token: a permission to read one
// repository for a few minutes.
func WithToken(ctx context.Context, token string) context.Context {
	if token == "" {
		return ctx
	}
	return context.WithValue(ctx, tokenKey{}, token)
}

// TokenOf returns the token of a context, or "".
func TokenOf(ctx context.Context) string {
	token, _ := ctx.Value(tokenKey{}).(string)
	return token
}

// scoped returns a cache key that is specific to the context's token, for storing a registry's response.
func scoped(ctx context.Context, key string) string {
	if token := TokenOf(ctx); token != "" {
		sum := sha256.Sum256([]byte(token))
		return key + " " + hex.EncodeToString(sum[:])
	}
	return key
}

const (
	minTokenTTL = 60 * time.Second // used if the registry states no lifetime
	tokenMargin = 20 * time.Second // time left for the request that uses the token
	// maxBriefToken is the longest lifetime of a token that does not count as a password.
	maxBriefToken = 24 * time.Hour
	// noTokenTTL is how long to wait before asking again after a registry has issued no token.
	noTokenTTL = 15 * time.Second
	// basicPrefix marks a token that holds a user and a password, as in HTTP Basic authentication.
	basicPrefix = "Basic "
)

// Token returns a token that lets others read the repository of an object, or "" if the client has no
// credentials for it, or the registry issues no tokens that expire. When ctx ends, the request continues for
// the next caller.
func (c *Client) Token(ctx context.Context, o api.ImageObject) string {
	login := c.credentials(o)
	if login == (Login{}) {
		return ""
	}
	share := c.SharesPasswords != nil && c.SharesPasswords()
	key := fmt.Sprint(loginKey(o, login), " ", share)
	token, ok := recall(c, c.tokens, key)
	if !ok {
		select {
		case r := <-c.flights.DoChan(key, func() (any, error) {
			token, ttl, brief := c.exchange(context.WithoutCancel(ctx), o, login)
			if !brief && !share {
				token = ""
			}
			remember(c, c.tokens, key, token, ttl)
			return token, nil
		}):
			token, _ = r.Val.(string)
		case <-ctx.Done():
		}
	}
	return token
}

// exchange asks a registry for a token. Unless brief is true, the token is as valuable as the password.
func (c *Client) exchange(ctx context.Context, o api.ImageObject, login Login) (token string, ttl time.Duration, brief bool) {
	host, err := name.NewRegistry(o.Registry, c.options(o)...)
	if err != nil {
		return "", noTokenTTL, false
	}
	ctx, cancel := context.WithTimeout(ctx, headTimeout)
	defer cancel()
	challenge, err := transport.Ping(ctx, host, c.base)
	if err != nil {
		return "", noTokenTTL, false
	}
	if strings.EqualFold(challenge.Scheme, "basic") {
		return basicPrefix + base64.StdEncoding.EncodeToString([]byte(login.Username+":"+login.Password)), sessionTTL, false
	}
	issued, err := transport.Exchange(ctx, host, authenticator(login), c.base, []string{host.Repo(o.Repository).Scope(transport.PullScope)}, challenge)
	if err != nil {
		return "", noTokenTTL, false
	}
	token, stated := cmp.Or(issued.Token, issued.AccessToken), time.Duration(issued.ExpiresIn)*time.Second
	// Sonatype Nexus states no lifetime, and answers with the account's API key.
	lifetime := cmp.Or(lifetimeOfJWT(token), stated)
	brief = lifetime > 0 && lifetime <= maxBriefToken && !reveals(token, login.Password) && !reveals(token, login.IdentityToken)
	return token, max(stated, minTokenTTL) - tokenMargin, brief
}

// lifetimeOfJWT returns the lifetime that a JSON Web Token claims, or 0. Some registries state it only there.
func lifetimeOfJWT(token string) time.Duration {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return 0
	}
	var claims struct{ Exp, Iat float64 }
	b, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(b, &claims) != nil || claims.Exp == 0 {
		return 0
	}
	return time.Unix(int64(claims.Exp), 0).Sub(time.Unix(cmp.Or(int64(claims.Iat), time.Now().Unix()), 0))
}

// reveals reports whether a token is a password in another form, and so neither expires nor is
// limited to one repository.
func reveals(token, password string) bool {
	decoded, _ := base64.StdEncoding.DecodeString(token) // most tokens are not base64
	return strings.HasPrefix(token, basicPrefix) || password != "" && (token == password || strings.HasSuffix(string(decoded), password))
}

// Authorize adds the token of a request's context to a request for a node.
func Authorize(r *http.Request) *http.Request { return RequestWithToken(r, TokenOf(r.Context())) }

// RequestWithToken adds a token to a request for a node, unless the token is empty.
func RequestWithToken(r *http.Request, token string) *http.Request {
	if token != "" {
		r = r.Clone(r.Context())
		r.Header.Set(HeaderToken, token)
	}
	return r
}

// Authorized returns the context of a request from another member, with the token that the member sent.
func Authorized(r *http.Request) context.Context {
	return WithToken(r.Context(), r.Header.Get(HeaderToken))
}
