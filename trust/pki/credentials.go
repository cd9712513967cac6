package pki

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"time"

	"redflag/internal/base/durable"
)

// The files of a member's credentials.
const (
	KeyFile         = "key.pem"
	certificateFile = "cert.pem"
	authoritiesFile = "ca.pem"
)

// ErrNotEnrolled means that the directory contains no certificate yet.
var ErrNotEnrolled = errors.New("not enrolled")

// Credentials holds this process's certificate and key, and the authorities that it
// trusts. It is safe for concurrent use. Reload replaces everything at once;
// existing connections are not affected.
type Credentials struct {
	dir     string
	current atomic.Pointer[material]
	revoked atomic.Pointer[func(keyID string) bool]
	clock   atomic.Pointer[func() time.Time]
}

// material is a consistent set of credentials. It is never changed.
type material struct {
	identity    Identity
	certificate tls.Certificate
	roots       *x509.CertPool
	authorities []byte // PEM
	sessions    tls.ClientSessionCache
}

// maxSessions is the number of nodes with which a member can resume a TLS session.
const maxSessions = 16

// LoadCredentials loads the files of SaveCredentials and the key. It returns
// ErrNotEnrolled if one of them is missing. It also loads an expired certificate,
// with which handshakes fail.
func LoadCredentials(dir string) (*Credentials, error) {
	c := &Credentials{dir: dir}
	if err := c.Reload(); err != nil {
		return nil, err
	}
	return c, nil
}

// Reload loads the files again after SaveCredentials has changed them. If it fails,
// the old credentials stay.
func (c *Credentials) Reload() error {
	m, err := load(c.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return ErrNotEnrolled
	}
	if err != nil {
		return fmt.Errorf("load credentials: %w", err)
	}
	c.current.Store(m)
	return nil
}

func load(dir string) (*material, error) {
	key, err := loadKey(filepath.Join(dir, KeyFile))
	if err != nil {
		return nil, err
	}
	cert, err := readFile(filepath.Join(dir, certificateFile))
	if err != nil {
		return nil, err
	}
	authorities, err := readFile(filepath.Join(dir, authoritiesFile))
	if err != nil {
		return nil, err
	}
	return newMaterial(key, cert, authorities)
}

// SaveCredentials stores a certificate and the authorities in dir, next to the key.
// It refuses a certificate for another key or from another authority, without
// changing anything.
func SaveCredentials(dir string, certPEM, caPEM []byte) error {
	key, err := loadKey(filepath.Join(dir, KeyFile))
	if err != nil {
		return fmt.Errorf("save credentials: %w", err)
	}
	if _, err := newMaterial(key, certPEM, caPEM); err != nil {
		return fmt.Errorf("save credentials: %w", err)
	}
	// The authorities are written first. After a crash between the two, there is
	// either the old certificate with a bundle that still covers it, or a bundle
	// without a certificate, which means that the member is not enrolled.
	if err := durable.WriteFile(filepath.Join(dir, authoritiesFile), caPEM, 0o644); err != nil {
		return fmt.Errorf("save authorities: %w", err)
	}
	if err := durable.WriteFile(filepath.Join(dir, certificateFile), certPEM, 0o644); err != nil {
		return fmt.Errorf("save certificate: %w", err)
	}
	return nil
}

func newMaterial(key ed25519.PrivateKey, certPEM, caPEM []byte) (*material, error) {
	certs, err := parseCertificates(certPEM)
	if err != nil {
		return nil, err
	}
	leaf := certs[0]
	if len(certs) != 1 || !key.Public().(ed25519.PublicKey).Equal(leaf.PublicKey) {
		return nil, errors.New("the certificate does not belong to the key")
	}
	id, err := identityOfCert(leaf)
	if err != nil {
		return nil, err
	}
	roots, err := authorityPool(caPEM, id.ClusterID)
	if err != nil {
		return nil, err
	}
	_, err = leaf.Verify(x509.VerifyOptions{
		Roots:       roots,
		KeyUsages:   []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		CurrentTime: leaf.NotAfter, // the handshake checks the expiry
	})
	if err != nil {
		return nil, fmt.Errorf("verify certificate: %w", err)
	}
	return &material{
		identity:    id,
		certificate: tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf},
		roots:       roots,
		authorities: caPEM,
		sessions:    tls.NewLRUClientSessionCache(maxSessions),
	}, nil
}

// authorityPool returns a pool of authorities, which must all belong to the
// cluster. They count as valid until they expire: if the clock was ahead when the cluster
// was bootstrapped, its authority would otherwise be unknown for hours or years.
func authorityPool(caPEM []byte, clusterID string) (*x509.CertPool, error) {
	certs, err := parseCertificates(caPEM)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, cert := range certs {
		cluster, err := clusterOf(cert)
		if err != nil {
			return nil, err
		}
		if cluster != clusterID {
			return nil, errWrongCluster
		}
		trusted, err := anchor(cert.PublicKey.(ed25519.PublicKey), cert.NotAfter)
		if err != nil {
			return nil, err
		}
		pool.AddCert(trusted)
	}
	return pool, nil
}

// Identity returns this process's identity.
func (c *Credentials) Identity() Identity { return c.current.Load().identity }

// Authorities returns the trusted authorities as a PEM bundle. The caller must not
// change it.
func (c *Credentials) Authorities() []byte { return c.current.Load().authorities }
