package pki

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
)

var errRevoked = api.Errorf(api.CodeDenied, "the member is revoked")

// SetRevoked sets the function that reports whether the key of a member (its KeyID)
// is revoked. It applies to later handshakes in both directions and to later
// orders. ask must be safe for concurrent use.
func (c *Credentials) SetRevoked(ask func(keyID string) bool) { c.revoked.Store(&ask) }

func (c *Credentials) checkRevoked(leaf *x509.Certificate) error {
	ask := c.revoked.Load()
	if ask == nil {
		return nil
	}
	if (*ask)(CertificateKeyID(leaf)) {
		return errRevoked
	}
	return nil
}

// RenewalDue reports whether two thirds of the certificate's lifetime have passed,
// or whether it was issued by another authority than issuer. An empty issuer is not
// compared.
func (c *Credentials) RenewalDue(issuer string, now time.Time) bool {
	leaf := c.current.Load().certificate.Leaf
	from := leaf.NotBefore.Add(clockSkew)
	return now.After(from.Add(leaf.NotAfter.Sub(from)*2/3)) || (issuer != "" && issuer != Issuer(leaf))
}

// ValidFrom returns the start of the certificate's validity.
func (c *Credentials) ValidFrom() time.Time { return c.current.Load().certificate.Leaf.NotBefore }

// ValidUntil returns the end of the certificate's validity.
func (c *Credentials) ValidUntil() time.Time { return c.current.Load().certificate.Leaf.NotAfter }

// Issuer returns the key id of the authority that issued this process's
// certificate.
func (c *Credentials) Issuer() string { return Issuer(c.current.Load().certificate.Leaf) }

// Issuer returns the key id of the authority that issued a certificate.
func Issuer(leaf *x509.Certificate) string { return hex.EncodeToString(leaf.AuthorityKeyId) }

// KeyID returns the id of this process's key.
func (c *Credentials) KeyID() string {
	id, err := KeyID(c.current.Load().certificate.Leaf.PublicKey)
	if err != nil {
		return "" // cannot happen: the certificate contains the encoded key
	}
	return id
}

// CertificatePEM returns this process's certificate.
func (c *Credentials) CertificatePEM() []byte { return certPEM(c.current.Load().certificate.Leaf.Raw) }

// CSR returns a request for a new certificate for the same key.
func (c *Credentials) CSR() ([]byte, error) {
	return NewCSR(c.current.Load().certificate.PrivateKey.(ed25519.PrivateKey))
}

// Renew stores a new certificate, a new CA bundle or both (nil keeps the current
// one), and uses them for later handshakes. The certificate must be for the same
// key and identity (only an agent's region may differ), and be issued by an authority of the bundle;
// otherwise nothing changes.
func (c *Credentials) Renew(certificate, authorities []byte) error {
	next, err := c.next(certificate, authorities)
	if err != nil {
		return fmt.Errorf("renew credentials: %w", err)
	}
	if err := SaveCredentials(c.dir, certPEM(next.certificate.Leaf.Raw), next.authorities); err != nil {
		return err
	}
	c.current.Store(next)
	return nil
}

// Trial returns what Renew would change c to, for connections that test the change. It
// stores nothing, and no member is revoked for it.
func (c *Credentials) Trial(certificate, authorities []byte) (*Credentials, error) {
	next, err := c.next(certificate, authorities)
	if err != nil {
		return nil, fmt.Errorf("try credentials: %w", err)
	}
	trial := &Credentials{dir: c.dir}
	trial.current.Store(next)
	trial.clock.Store(c.clock.Load())
	return trial, nil
}

func (c *Credentials) next(certificate, authorities []byte) (*material, error) {
	m := c.current.Load()
	if certificate == nil {
		certificate = certPEM(m.certificate.Leaf.Raw)
	}
	if authorities == nil {
		authorities = m.authorities
	}
	next, err := newMaterial(m.certificate.PrivateKey.(ed25519.PrivateKey), certificate, authorities)
	if err != nil {
		return nil, err
	}
	same := next.identity
	if same.Role == RoleAgent { // an operator can move agents
		same.Region = m.identity.Region
	}
	if same != m.identity {
		return nil, errors.New("the certificate is for " + next.identity.String())
	}
	return next, nil
}

// AnonymousTLS is NodeClientTLS without a client certificate, for a member whose
// certificate has expired.
func (c *Credentials) AnonymousTLS(protos ...string) *tls.Config {
	conf := c.client(NodeServerName, protos)
	conf.GetClientCertificate = nil
	return conf
}

// AuthorityInfo describes one certificate of a CA bundle.
type AuthorityInfo struct {
	ID        string
	ClusterID string
	Key       ed25519.PublicKey
	NotAfter  time.Time
	PEM       []byte
}

// Created returns when the authority was created.
func (a AuthorityInfo) Created() time.Time { return a.NotAfter.Add(-authorityLife) }

// Bundle parses a CA bundle. The signing authority comes first.
func Bundle(bundle []byte) ([]AuthorityInfo, error) {
	certs, err := parseCertificates(bundle)
	if err != nil {
		return nil, fmt.Errorf("read CA bundle: %w", err)
	}
	out := make([]AuthorityInfo, len(certs))
	for i, cert := range certs {
		cluster, err := clusterOf(cert)
		if err != nil {
			return nil, fmt.Errorf("read CA bundle: %w", err)
		}
		out[i] = AuthorityInfo{
			ID: hex.EncodeToString(cert.SubjectKeyId), ClusterID: cluster, Key: cert.PublicKey.(ed25519.PublicKey),
			NotAfter: cert.NotAfter, PEM: certPEM(cert.Raw),
		}
	}
	return out, nil
}

// ParseIssuer returns the first authority of a bundle with its private key.
func ParseIssuer(bundle, keyPKCS8 []byte) (*Authority, error) {
	infos, err := Bundle(bundle)
	if err != nil {
		return nil, err
	}
	return ParseAuthority(infos[0].PEM, keyPKCS8)
}

// cachedCA is the file in which a node stores the sealed key of the authority next
// to its certificate. If all nodes were down until their certificates expired, none
// could connect to the others to get it.
const cachedCA = "issuer.sealed"

// SaveIssuer stores the sealed key of the first authority of the bundle.
func (c *Credentials) SaveIssuer(sealed []byte) error {
	return durable.WriteFile(filepath.Join(c.dir, cachedCA), sealed, 0o600)
}

// SavedIssuer returns the sealed key from SaveIssuer, or an fs.ErrNotExist error.
func (c *Credentials) SavedIssuer() ([]byte, error) { return readFile(filepath.Join(c.dir, cachedCA)) }
