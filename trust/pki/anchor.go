package pki

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"time"
)

// TrustAnchor returns a pool that trusts only the authority with this public key. A
// machine with nothing but a registration token uses it to verify its first server.
//
// A trust anchor consists of a name and a key (RFC 5280, section 6.1.1), and a
// certificate is only its container. So this function creates a certificate with
// the subject that follows from the key, and signs it with an arbitrary key: nobody
// verifies the signature of a root certificate. crypto/tls then verifies the
// server's chain as usual.
func TrustAnchor(clusterCA ed25519.PublicKey) (*x509.CertPool, error) {
	if len(clusterCA) != ed25519.PublicKeySize {
		return nil, errors.New("the authority's public key has a wrong size")
	}
	cert, err := anchor(clusterCA, time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)) // no expiry, according to RFC 5280
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	pool.AddCert(cert)
	return pool, nil
}

// anchor returns a certificate for the key of an authority that is valid from the beginning
// of time. Its bytes are the same each time, because a TLS session is only resumed while the
// root certificate in its ticket is still trusted.
func anchor(pub ed25519.PublicKey, until time.Time) (*x509.Certificate, error) {
	tmpl, err := authorityTemplate(pub)
	if err != nil {
		return nil, err
	}
	tmpl.SerialNumber, tmpl.NotBefore, tmpl.NotAfter = big.NewInt(1), time.Unix(0, 0), until
	anyKey := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, pub, anyKey)
	if err != nil {
		return nil, fmt.Errorf("build trust anchor: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("build trust anchor: %w", err)
	}
	return cert, nil
}
