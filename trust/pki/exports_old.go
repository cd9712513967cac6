package pki

import (
	"crypto/tls"
	"time"

	"redflag/api"
)

// Programs that were written for earlier versions use these identifiers.

// Begins is ValidFrom.
//
// Deprecated: use ValidFrom.
func (c *Credentials) Begins() time.Time { return c.ValidFrom() }

// Expires is ValidUntil.
//
// Deprecated: use ValidUntil.
func (c *Credentials) Expires() time.Time { return c.ValidUntil() }

// StrangerTLS is AnonymousTLS.
//
// Deprecated: use AnonymousTLS.
func (c *Credentials) StrangerTLS(protos ...string) *tls.Config { return c.AnonymousTLS(protos...) }

// OperatorToken returns the API token of an operator who has no key. The token is a secret.
func OperatorToken(id, secret string) string { return "rfo." + id + "." + secret }

// SplitOperatorToken is api.SplitToken.
//
// Deprecated: use api.SplitToken.
func SplitOperatorToken(token string) (id, secret string, ok bool) { return api.SplitToken(token) }
