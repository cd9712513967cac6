package registry

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"redflag/internal/base/textfile"
)

// certsFolders contain one subdirectory for each registry that has a private CA (*.crt) or needs client
// certificates (*.cert and *.key).
var certsFolders = []string{"etc/docker/certs.d", "etc/containers/certs.d", "etc/containerd/certs.d"}

// certsTTL is the time after which the certificates of a registry are read again.
const certsTTL = 5 * time.Minute

// WithCertsOf returns a transport that uses, for each registry, the certificates that the container
// engines are configured with. root is the machine's root directory.
func WithCertsOf(root string, base *http.Transport) http.RoundTripper {
	return &certsTransport{root: root, base: base, hosts: map[string]expiring[*http.Transport]{}}
}

// HasClientCert reports whether the transport of WithCertsOf shows a certificate to a registry.
func HasClientCert(root, host string) bool {
	return len((&certsTransport{root: root}).files(host, "*.cert")) > 0
}

type certsTransport struct {
	root string
	base *http.Transport

	mu    sync.Mutex
	hosts map[string]expiring[*http.Transport] // only hosts that have certificates
}

// RoundTrip implements http.RoundTripper.
func (t *certsTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	transport, err := t.transport(r.URL.Host)
	if err != nil {
		return nil, fmt.Errorf("read certificates for %s: %w", r.URL.Host, err)
	}
	return transport.RoundTrip(r)
}

func (t *certsTransport) transport(host string) (*http.Transport, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if known := t.hosts[host]; time.Now().Before(known.until) {
		return known.value, nil
	}
	authorities, clients := t.files(host, "*.crt"), t.files(host, "*.cert")
	if len(authorities)+len(clients) == 0 {
		return t.base, nil
	}
	config, err := loadTLS(authorities, clients)
	if err != nil {
		return nil, err
	}
	transport := t.base.Clone()
	transport.TLSClientConfig = config
	t.hosts[host] = expiring[*http.Transport]{transport, time.Now().Add(certsTTL)}
	return transport, nil
}

func (t *certsTransport) files(host, pattern string) (files []string) {
	if !filepath.IsLocal(host) || strings.ContainsAny(host, `*?[\`) { // a redirect can name anything
		return nil
	}
	for _, folder := range certsFolders {
		found, _ := filepath.Glob(filepath.Join(t.root, folder, host, pattern)) // the pattern is valid
		files = append(files, found...)
	}
	return files
}

func loadTLS(authorities, clients []string) (*tls.Config, error) {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	config := &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	for _, file := range authorities {
		b, err := textfile.Read(file, maxConfig)
		if err != nil {
			return nil, err
		}
		roots.AppendCertsFromPEM(b)
	}
	for _, file := range clients {
		pair, err := tls.LoadX509KeyPair(file, strings.TrimSuffix(file, ".cert")+".key")
		if err != nil {
			return nil, err
		}
		config.Certificates = append(config.Certificates, pair)
	}
	return config, nil
}
