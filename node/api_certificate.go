package node

import (
	"crypto/tls"
	"fmt"
	"sync"
	"time"

	"redflag/trust/pki"
)

// rereadAfter is the least time between two readings of the API's certificate.
const rereadAfter = time.Second

// apiCertificate follows the files of --api-cert and --api-key. It is safe for concurrent use.
type apiCertificate struct {
	mu                sync.Mutex
	certFile, keyFile string // empty until open
	readAt            time.Time
	pair              *tls.Certificate
	err               error // of the last reading
}

func (c *apiCertificate) open(certFile, keyFile string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.certFile, c.keyFile = certFile, keyFile
	c.read()
	return c.err
}

// read keeps the earlier pair after an error, because a renewal replaces one file before the other.
func (c *apiCertificate) read() {
	pair, err := tls.LoadX509KeyPair(c.certFile, c.keyFile)
	c.readAt = time.Now()
	c.err = err
	if err == nil {
		c.pair = &pair
	}
}

// current returns the last usable pair, and what is wrong with the files now.
func (c *apiCertificate) current() (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.certFile != "" && time.Since(c.readAt) >= rereadAfter {
		c.read()
	}
	return c.pair, c.err
}

// beside returns a configuration that chooses the certificate by the name that a client asks for. Credential files ask for
// the name that all nodes have, and get the certificate of cluster.
func (c *apiCertificate) beside(cluster *tls.Config) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		pair, _ := c.current() // the health check reports the error
		if hello.ServerName == pki.NodeServerName && pair.Leaf.VerifyHostname(pki.NodeServerName) != nil {
			return cluster.GetConfigForClient(hello)
		}
		return &tls.Config{Certificates: []tls.Certificate{*pair}, MinVersion: tls.VersionTLS13, NextProtos: []string{pki.ALPNHTTP}}, nil
	}}
}

// problem says why the files need an admin, or "". Automatic renewals come before the last tenth of a certificate's life.
func (c *apiCertificate) problem(now time.Time) (text string, expired bool) {
	pair, err := c.current()
	if pair == nil {
		return "", false
	}
	switch end := pair.Leaf.NotAfter; {
	case err != nil:
		return fmt.Sprintf("--api-cert cannot be read again, so browsers get the earlier certificate: %v", err), now.After(end)
	case now.After(end):
		return "the certificate of --api-cert expired on " + end.Format(time.DateOnly), true
	case end.Sub(now) < end.Sub(pair.Leaf.NotBefore)/10:
		return "the certificate of --api-cert expires on " + end.Format(time.DateOnly), false
	}
	return "", false
}
