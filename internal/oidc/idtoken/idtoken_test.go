package idtoken

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testissuer"
)

func check(text string, keys []api.IssuerKey) error {
	token, err := Parse(text)
	if err != nil {
		return err
	}
	return token.Verify(keys)
}

func TestSignatures(t *testing.T) {
	t.Parallel()
	issuer, now := testissuer.New(t, "https://login.example.org"), time.Now()
	require.NoError(t, check(issuer.Token(now), issuer.Keys()), "ES256")
	before := issuer.Keys()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	issuer.Use("r1", jose.RS256, key)
	good := issuer.Token(now)
	require.NoError(t, check(good, append(before, issuer.Keys()...)), "RS256")
	require.ErrorIs(t, check(good, before), ErrUnknownKey)

	part := strings.Split(good, ".")
	encode := func(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }
	for want, text := range map[string]string{
		`signed with "none"`:     encode(`{"alg":"none"}`) + "." + part[1] + ".",
		`signed with "HS256"`:    encode(`{"alg":"HS256","kid":"r1"}`) + "." + part[1] + "." + part[2],
		"needs an extension":     encode(`{"alg":"RS256","crit":["b64"]}`) + "." + part[1] + "." + part[2],
		"signature of the token": part[0] + "." + encode(`{"sub":"eve"}`) + "." + part[2],
		"not a signed JWT":       good + ".a.b",
		"damaged":                part[0] + ".!." + part[2],
		"at most 32768":          issuer.Token(now, testissuer.Claims{"groups": strings.Repeat("g", MaxSize)}),
	} {
		require.ErrorContains(t, check(text, issuer.Keys()), want)
	}

	issuer.Use("r1", jose.PS256, key)
	require.ErrorContains(t, check(issuer.Token(now), issuer.Keys()), "only RS256 and ES256")
	weak, err := rsa.GenerateKey(rand.Reader, 1024)
	require.NoError(t, err)
	issuer.Use("r1", jose.RS256, weak)
	require.Error(t, check(issuer.Token(now), issuer.Keys()))
}

func TestClaims(t *testing.T) {
	t.Parallel()
	issuer := testissuer.New(t, "https://login.example.org")
	with := func(claims testissuer.Claims) *Token {
		token, err := Parse(issuer.Token(time.Unix(1_800_000_000, 0), claims))
		require.NoError(t, err)
		return token
	}
	token := with(testissuer.Claims{
		"groups": []string{"staff", "it"}, "realm_access": testissuer.Claims{"roles": []string{"ops"}}, "https://example.org/team": "blue",
		"project_id": 12345678901234567, "email": "anna@example.org",
	})
	for claim, value := range map[string]string{"groups": "it", "realm_access.roles": "ops", "https://example.org/team": "blue", "project_id": "12345678901234567"} {
		require.True(t, token.Has(claim, value), claim)
	}
	require.False(t, token.Has("groups", "i"))
	require.False(t, token.Has("email", "anna@example.org"), "it is not verified")
	require.True(t, with(testissuer.Claims{"email": "anna@example.org", "email_verified": true}).Has("email", "anna@example.org"))
	require.EqualValues(t, 1_800_000_000, token.Time("iat").Unix())
	require.Zero(t, token.Time("nbf"))

	require.Equal(t, "cli", with(testissuer.Claims{"aud": []string{"cli"}}).Client())
	require.Equal(t, "page", with(testissuer.Claims{"aud": []string{"cli", "page"}, "azp": "page"}).Client())
	require.Empty(t, with(testissuer.Claims{"aud": []string{"cli", "page"}}).Client())
	require.Empty(t, with(testissuer.Claims{"aud": "cli", "azp": "other"}).Client())
	require.Equal(t, "o1", with(testissuer.Claims{"sub": "s1", "oid": "o1", "tid": "t1"}).Subject())
}

func FuzzToken(f *testing.F) {
	issuer := testissuer.New(f, "https://login.example.org")
	seed := issuer.Token(time.Now(), testissuer.Claims{"sub": "anna", "aud": []string{"cli"}, "a": testissuer.Claims{"b": 1}})
	keys := testissuer.New(f, "https://other.example.org").Keys()
	keys[0].ID = issuer.Keys()[0].ID
	f.Add(seed, "a.b")
	f.Add("eyJhbGciOiJSUzI1NiJ9.bnVsbA.", "")
	f.Fuzz(func(t *testing.T, text, claim string) {
		token, err := Parse(text)
		if err != nil {
			return
		}
		require.Error(t, token.Verify(keys), "nothing is signed with these keys")
		_, _, _, _ = token.Values(claim), token.Time(claim), token.Client(), token.Subject()
	})
}
