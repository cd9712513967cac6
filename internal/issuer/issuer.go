// Package issuer asks an issuer of OpenID Connect tokens for its addresses and its keys.
//
// It must never trust the cluster's CA, whose key every node has, and never follow an address that is not HTTPS.
package issuer

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"

	"redflag/api"
	"redflag/internal/idtoken"
)

const (
	maxAnswer = 1 << 20 // bytes
	patience  = 20 * time.Second
)

// Client sends the requests to issuers.
var Client = &http.Client{Timeout: patience, Transport: careful{}}

// careful refuses unsafe addresses, also after a redirect, and limits the answers.
type careful struct{}

// RoundTrip implements http.RoundTripper.
func (careful) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := api.CheckIssuerURL(r.URL.Scheme + "://" + r.URL.Host); err != nil {
		return nil, err
	}
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxAnswer)
	}
	return resp, err
}

// Context returns a context with which the libraries for OAuth and OpenID Connect use Client.
func Context(ctx context.Context) context.Context { return oidc.ClientContext(ctx, Client) }

// Discover reads the description of an issuer.
func Discover(ctx context.Context, address string) (*oidc.Provider, error) {
	if err := api.CheckIssuerURL(address); err != nil {
		return nil, err
	}
	p, err := oidc.NewProvider(Context(ctx), address)
	if err != nil {
		return nil, api.Errorf(api.CodeUnavailable, "cannot read the description of the issuer %s: %.300v", address, err).
			WithHint("check the address, and that this machine reaches it; an admin's credential file works without the provider")
	}
	if page := p.Endpoint().AuthURL; page != "" { // a browser is sent there; issuers for jobs have none
		return p, api.CheckIssuerURL(page)
	}
	return p, nil
}

// Keys returns the keys of an issuer that can verify ID tokens, sorted by ID.
func Keys(ctx context.Context, p *oidc.Provider) ([]api.IssuerKey, error) {
	var described struct {
		Keys string `json:"jwks_uri"`
	}
	if err := p.Claims(&described); err != nil {
		return nil, fmt.Errorf("read the description of the issuer: %w", err)
	}
	var set struct{ Keys []json.RawMessage }
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, described.Keys, nil)
	if err == nil {
		err = Fetch(req, &set)
	}
	if err != nil {
		return nil, api.Errorf(api.CodeUnavailable, "cannot fetch the keys of the issuer: %.300v", err).WithHint("check that this machine reaches %.200s", described.Keys)
	}
	var keys []api.IssuerKey
	for _, raw := range set.Keys {
		var k jose.JSONWebKey
		if k.UnmarshalJSON(raw) != nil || k.Use == "enc" || !idtoken.Usable(k.Key) {
			continue // of an algorithm that sign-ins do not use
		}
		der, err := x509.MarshalPKIXPublicKey(k.Key)
		if err != nil {
			return nil, fmt.Errorf("encode the key %.40q: %w", k.KeyID, err)
		}
		keys = append(keys, api.IssuerKey{ID: k.KeyID, Key: der})
	}
	slices.SortFunc(keys, func(a, b api.IssuerKey) int { return cmp.Or(cmp.Compare(a.ID, b.ID), slices.Compare(a.Key, b.Key)) })
	return keys, api.CheckIssuerKeys(keys)
}

// Fetch sends a request with Client, and decodes the JSON of its answer.
func Fetch(req *http.Request, into any) error {
	resp, err := Client.Do(req) //nolint:gosec // an admin has named the issuer, and Client checks each address
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the answer is %s", resp.Status)
	}
	return json.Unmarshal(b, into)
}
