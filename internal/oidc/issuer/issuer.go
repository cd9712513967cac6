// Package issuer asks an issuer of OpenID Connect tokens for its addresses and its keys.
//
// It must never trust the cluster's CA, whose key every node has, and never follow an address that is not HTTPS.
package issuer

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"

	"redflag/api"
	"redflag/internal/oidc/idtoken"
)

const (
	maxAnswer = 1 << 20 // bytes
	patience  = 20 * time.Second
)

// newClient returns a client for issuers that trusts the CAs of the system, and the PEM certificates in ca.
func newClient(ca string) (*http.Client, error) {
	if ca == "" {
		return public, nil
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM([]byte(ca)) {
		return nil, api.Errorf(api.CodeInvalid, "the issuer's CA has no certificate").WithHint("repeat redflag provider set with a PEM file as --issuer-ca")
	}
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
	}
	return &http.Client{Timeout: patience, Transport: careful{transport}}, nil
}

// public is the client for issuers without a CA of their own.
var public = &http.Client{Timeout: patience, Transport: careful{http.DefaultTransport}}

// careful refuses unsafe addresses, also after a redirect, and limits the answers.
type careful struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (c careful) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := api.CheckIssuerURL(r.URL.Scheme + "://" + r.URL.Host); err != nil {
		return nil, err
	}
	resp, err := c.next.RoundTrip(r)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxAnswer)
	}
	return resp, err
}

// Issuer is an issuer whose description has been read.
type Issuer struct {
	*oidc.Provider
	offers offers
	client *http.Client
}

// Context returns a context with which the libraries for OAuth and OpenID Connect reach the issuer.
func (i *Issuer) Context(ctx context.Context) context.Context {
	return oidc.ClientContext(ctx, i.client)
}

// Discover reads the description of an issuer. ca is the IssuerCA of api.Provider.
func Discover(ctx context.Context, address, ca string) (*Issuer, error) {
	if err := api.CheckIssuerURL(address); err != nil {
		return nil, err
	}
	client, err := newClient(ca)
	if err != nil {
		return nil, err
	}
	i := &Issuer{client: client}
	i.Provider, err = oidc.NewProvider(i.Context(ctx), address)
	if err != nil {
		hint := "check the address, and that this machine reaches it; an admin's credential file works without the identity provider"
		if _, untrusted := errors.AsType[x509.UnknownAuthorityError](err); untrusted {
			hint = "an admin names the issuer's CA with redflag provider set --issuer-ca FILE, and hands out the new file of --out"
		}
		return nil, api.Errorf(api.CodeUnavailable, "cannot read the description of the issuer %s: %.300v", address, err).WithHint("%s", hint)
	}
	_ = i.Claims(&i.offers)                       // the JSON is valid, and a field of another type counts as missing
	if page := i.Endpoint().AuthURL; page != "" { // a browser is sent there; issuers for jobs have none
		return i, api.CheckIssuerURL(page)
	}
	return i, nil
}

// Keys returns the keys of an issuer that can verify ID tokens, sorted by ID.
func (i *Issuer) Keys(ctx context.Context) ([]api.IssuerKey, error) {
	var set struct{ Keys []json.RawMessage }
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, i.offers.Keys, nil)
	if err == nil {
		err = fetch(i.client, req, &set)
	}
	if err != nil {
		return nil, api.Errorf(api.CodeUnavailable, "cannot fetch the keys of the issuer: %.300v", err).WithHint("check that this machine reaches %.200s", i.offers.Keys)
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

// Fetch sends a request to a safe address, and decodes the JSON of its answer.
func Fetch(req *http.Request, into any) error { return fetch(public, req, into) }

func fetch(client *http.Client, req *http.Request, into any) error {
	resp, err := client.Do(req) //nolint:gosec // an admin has named the issuer, and the client checks each address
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
