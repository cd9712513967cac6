// Package rootoffer passes signed TUF roots in TLS handshakes.
//
// An agent whose CA was lost in a restore can verify no node, and so cannot ask one for the root that names
// the present CA (trust.NamedCA). It asks in its ClientHello instead, and the node appends the root to its
// certificate chain. The agent refuses that chain and reads the root from it, so there is never a connection
// to a server that was not verified. The package must never decide whether a root is valid.
package rootoffer

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"net/url"
	"slices"
	"strings"
)

const (
	// protocolPrefix is followed by the name of a root's file. No server selects such a protocol.
	protocolPrefix = "redflag-root/"
	// A root is the data URI (RFC 2397) among the names of a certificate.
	dataScheme, dataPrefix = "data", "application/json;base64,"
)

// Protocol returns the ALPN protocol that requests a file such as 2.root.json.
func Protocol(file string) string { return protocolPrefix + file }

// Serve makes a server answer requests with the files that lookUp returns. conf must have a
// GetConfigForClient that returns a new configuration with one certificate chain.
func Serve(conf *tls.Config, lookUp func(file string) ([]byte, bool)) {
	usual := conf.GetConfigForClient
	conf.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		live, err := usual(hello)
		i := slices.IndexFunc(hello.SupportedProtos, func(p string) bool { return strings.HasPrefix(p, protocolPrefix) })
		if err != nil || i < 0 {
			return live, err
		}
		root, ok := lookUp(strings.TrimPrefix(hello.SupportedProtos[i], protocolPrefix))
		if !ok {
			return live, nil
		}
		cert, err := certificate(root)
		chain := &live.Certificates[0].Certificate
		*chain = append(slices.Clip(*chain), cert)
		return live, err
	}
}

// certificate returns a certificate that contains root. Its own key and signature mean nothing.
func certificate(root []byte) ([]byte, error) {
	public, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{URIs: []*url.URL{{Scheme: dataScheme, Opaque: dataPrefix + base64.StdEncoding.EncodeToString(root)}}}
	return x509.CreateCertificate(rand.Reader, template, template, public, key)
}

// Find returns the root in a certificate chain, which crypto/tls limits to 256 KiB. Anybody can have put it there.
func Find(chain []*x509.Certificate) (root []byte, ok bool) {
	for _, cert := range chain {
		for _, uri := range cert.URIs {
			if data, ok := strings.CutPrefix(uri.Opaque, dataPrefix); ok && uri.Scheme == dataScheme {
				root, err := base64.StdEncoding.DecodeString(data)
				return root, err == nil
			}
		}
	}
	return nil, false
}
