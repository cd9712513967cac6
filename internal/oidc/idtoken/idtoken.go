// Package idtoken reads and verifies the ID tokens of OpenID Connect, for the replicated state.
//
// It must never use more than the standard library, and never accept or refuse other tokens than before: every node
// has to come to the same result for an old log entry, whichever version it runs.
package idtoken

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/api"
)

// MaxSize is the largest length of a token, in bytes. It has room for some hundred groups.
const MaxSize = 32 << 10

// The sizes of RSA keys, in bits. Larger ones would take long to verify.
const minRSA, maxRSA = 2048, 8192

// ErrUnknownKey means that no key has the ID that a token names.
var ErrUnknownKey = errors.New("the token is signed with a key that the cluster does not know")

// Token is a token that may be forged, until Verify has accepted it.
type Token struct {
	// KeyID names the key that has signed it. It may be empty.
	KeyID string

	algorithm string
	digest    [sha256.Size]byte // of what is signed
	signature []byte
	claims    map[string]any
}

// Parse reads a token in the compact form of JWS.
func Parse(text string) (*Token, error) {
	if len(text) > MaxSize {
		return nil, fmt.Errorf("the token has %d bytes, and at most %d are possible", len(text), MaxSize)
	}
	parts := strings.SplitN(text, ".", 4)
	if len(parts) != 3 {
		return nil, errors.New("the token is not a signed JWT")
	}
	t := &Token{digest: sha256.Sum256([]byte(parts[0] + "." + parts[1]))}
	var header map[string]any
	var err error
	t.signature, err = base64.RawURLEncoding.DecodeString(parts[2])
	if errors.Join(err, decode(parts[0], &header), decode(parts[1], &t.claims)) != nil {
		return nil, errors.New("the token is damaged")
	}
	t.algorithm, _ = header["alg"].(string)
	t.KeyID, _ = header["kid"].(string)
	if t.algorithm != "RS256" && t.algorithm != "ES256" {
		return nil, fmt.Errorf("the token is signed with %.20q, and only RS256 and ES256 are accepted", t.algorithm)
	}
	if _, critical := header["crit"]; critical {
		return nil, errors.New("the token needs an extension of JWS")
	}
	return t, nil
}

func decode(part string, into *map[string]any) error {
	b, err := base64.RawURLEncoding.DecodeString(part)
	if err != nil {
		return err
	}
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.UseNumber()
	return dec.Decode(into)
}

// ID identifies the token. The signature is no part of it, because anybody can turn one of ECDSA into another valid one.
func (t *Token) ID() string { return hex.EncodeToString(t.digest[:6]) }

// Verify returns nil if one of the keys has signed the token.
func (t *Token) Verify(keys []api.IssuerKey) error {
	err := ErrUnknownKey
	for _, k := range keys {
		if t.KeyID != "" && t.KeyID != k.ID {
			continue
		}
		if t.signedBy(k.Key) {
			return nil
		}
		if t.KeyID != "" {
			err = errors.New("the signature of the token is wrong")
		}
	}
	return err
}

func (t *Token) signedBy(der []byte) bool {
	key, err := x509.ParsePKIXPublicKey(der)
	if err != nil || !Usable(key) {
		return false
	}
	switch key := key.(type) {
	case *rsa.PublicKey:
		return t.algorithm == "RS256" && rsa.VerifyPKCS1v15(key, crypto.SHA256, t.digest[:], t.signature) == nil
	case *ecdsa.PublicKey:
		return t.algorithm == "ES256" && len(t.signature) == 64 &&
			ecdsa.Verify(key, t.digest[:], new(big.Int).SetBytes(t.signature[:32]), new(big.Int).SetBytes(t.signature[32:]))
	}
	return false
}

// Usable reports whether a public key can verify tokens.
func Usable(key any) bool {
	switch key := key.(type) {
	case *rsa.PublicKey:
		return key.N.BitLen() >= minRSA && key.N.BitLen() <= maxRSA
	case *ecdsa.PublicKey:
		return key.Curve == elliptic.P256()
	}
	return false
}

// Values returns a claim as texts: each element of a list, or its only value. A name with dots that is no claim itself
// names a part of one, such as realm_access.roles.
func (t *Token) Values(claim string) (values []string) {
	v := t.claim(claim)
	list, ok := v.([]any)
	if !ok {
		list = []any{v}
	}
	for _, one := range list {
		switch one := one.(type) {
		case string:
			values = append(values, one)
		case json.Number:
			values = append(values, one.String())
		case bool:
			values = append(values, strconv.FormatBool(one))
		}
	}
	return values
}

func (t *Token) claim(claim string) any {
	v, ok := t.claims[claim]
	if !ok {
		v = t.claims
		for name := range strings.SplitSeq(claim, ".") {
			object, _ := v.(map[string]any)
			v = object[name]
		}
	}
	return v
}

// Text returns a claim that has one value, and otherwise "".
func (t *Token) Text(claim string) string {
	if values := t.Values(claim); len(values) == 1 {
		return values[0]
	}
	return ""
}

// Time returns a claim in Unix seconds, or the zero time.
func (t *Token) Time(claim string) time.Time {
	seconds, err := strconv.ParseFloat(t.Text(claim), 64)
	if err != nil || !(seconds > 0 && seconds < 1<<36) {
		return time.Time{}
	}
	return time.Unix(int64(seconds), 0).UTC()
}

// Client returns for whom the token was issued, or "". Some providers name all clients of a project as its audience, and
// only azp says which of them has requested it.
func (t *Token) Client() string {
	azp := t.Text("azp")
	switch {
	case azp == "":
		return t.Text("aud")
	case slices.Contains(t.Values("aud"), azp):
		return azp
	}
	return ""
}

// Subject returns what identifies the holder at the issuer. Entra ID gives a person another sub for each client, and
// the same oid for all.
func (t *Token) Subject() string {
	if oid := t.Text("oid"); oid != "" && t.Text("tid") != "" {
		return oid
	}
	return t.Text("sub")
}

// Has reports whether a claim has a value. An address counts only if the issuer has verified it: at some, people choose theirs.
func (t *Token) Has(claim, value string) bool {
	return slices.Contains(t.Values(claim), value) && (claim != "email" || t.Text("email_verified") == "true")
}

// Matches is Has for a pattern, in which a final * stands for any rest. The names in an object count as its values:
// Zitadel sends roles so.
func (t *Token) Matches(claim, pattern string) bool {
	if claim == "email" {
		return t.Has(claim, pattern)
	}
	values := t.Values(claim)
	object, _ := t.claim(claim).(map[string]any)
	for name, value := range object {
		if _, isRole := value.(map[string]any); isRole { // {"admin": false} makes no admin
			values = append(values, name)
		}
	}
	if prefix, open := strings.CutSuffix(pattern, "*"); open {
		return slices.ContainsFunc(values, func(v string) bool { return strings.HasPrefix(v, prefix) })
	}
	return slices.Contains(values, pattern)
}
