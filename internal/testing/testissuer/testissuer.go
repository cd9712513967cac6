// Package testissuer signs any ID token that a test needs, also those that no real provider would issue.
//
// It must never share code with package idtoken, which it tests.
package testissuer

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

// Claims are those of a token.
type Claims = map[string]any

// Issuer is an issuer with one key at a time. It is safe for concurrent use.
type Issuer struct {
	URL string
	// Fetched counts the requests for its keys.
	Fetched atomic.Int32

	tb  testing.TB
	key atomic.Pointer[jose.JSONWebKey]
}

// New returns an issuer that has no server.
func New(tb testing.TB, url string) *Issuer {
	tb.Helper()
	i := &Issuer{URL: url, tb: tb}
	i.Rotate()
	return i
}

// Serve returns an issuer whose description and keys are on loopback until the test ends.
func Serve(tb testing.TB) *Issuer {
	tb.Helper()
	mux := http.NewServeMux()
	server := httptest.NewServer(mux)
	tb.Cleanup(server.Close)
	i := New(tb, server.URL)
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]string{"issuer": i.URL, "jwks_uri": i.URL + "/keys"})
	})
	mux.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) {
		i.Fetched.Add(1)
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{i.key.Load().Public()}})
	})
	return i
}

// Rotate replaces the key by a new one for ES256.
func (i *Issuer) Rotate() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(i.tb, err)
	i.Use(rand.Text()[:8], jose.ES256, key)
}

// Use replaces the key.
func (i *Issuer) Use(id string, algorithm jose.SignatureAlgorithm, key crypto.Signer) {
	i.key.Store(&jose.JSONWebKey{KeyID: id, Algorithm: string(algorithm), Key: key})
}

// Keys returns the public key.
func (i *Issuer) Keys() []api.IssuerKey {
	key := i.key.Load()
	der, err := x509.MarshalPKIXPublicKey(key.Public().Key)
	require.NoError(i.tb, err)
	return []api.IssuerKey{{ID: key.KeyID, Key: der}}
}

// Token returns a token that was issued at a time, for an hour. Later claims replace earlier ones.
func (i *Issuer) Token(at time.Time, claims ...Claims) string {
	all := Claims{"iss": i.URL, "iat": at.Unix(), "exp": at.Add(time.Hour).Unix(), "jti": rand.Text()}
	for _, more := range claims {
		maps.Copy(all, more)
	}
	payload, err := json.Marshal(all)
	require.NoError(i.tb, err)
	key := i.key.Load()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.SignatureAlgorithm(key.Algorithm), Key: key}, nil)
	require.NoError(i.tb, err)
	signed, err := signer.Sign(payload)
	require.NoError(i.tb, err)
	text, err := signed.CompactSerialize()
	require.NoError(i.tb, err)
	return text
}
