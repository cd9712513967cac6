package nodes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"

	"redflag/api"
	"redflag/internal/base/text"
	"redflag/internal/net/outbound"
	"redflag/trust/pki"
)

const (
	// maxIssuer bounds the name of a foreign issuer in the log, in bytes.
	maxIssuer = 200
	// clusterIssuer begins the common name of every cluster's CA.
	clusterIssuer = "RedFlag CA "
)

// Secure connects to the node at addr and performs a TLS handshake. If something else answers in the
// node's place, such as a firewall or a captive portal, the error is an *api.Error that says so.
func Secure(ctx context.Context, dialer *outbound.Dialer, addr string, handshake func(context.Context, net.Conn) error) error {
	connected := false
	err := dialer.Secure(ctx, addr, func(ctx context.Context, raw net.Conn) error {
		connected = true
		return handshake(ctx, raw)
	})
	if err == nil || !connected { // an error of a proxy is not one of the node's address
		return err
	}
	intercepted := func(how string) *api.Error {
		return api.Errorf(api.CodeUnavailable, "something other than a node answers at %s, %s", addr, how).
			WithHint("if a firewall inspects TLS, exempt this address; if the network has a captive portal, sign in to it")
	}
	if strings.Contains(err.Error(), "protocol version") { // crypto/tls has no value for these errors
		if issuer, ok := foreignIssuer(refuseCertificate(ctx, dialer, addr)); ok {
			return intercepted("without TLS 1.3 and with a certificate issued by " + issuer)
		}
		return intercepted("without TLS 1.3")
	}
	if issuer, ok := foreignIssuer(err); ok {
		return intercepted("with a certificate issued by " + issuer)
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return intercepted("without TLS").WithHint("if the network has a captive portal, sign in to it; otherwise check that this is the node's mesh port")
	}
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return fmt.Errorf("connected, but the TLS handshake was cut off, by a node that is stopping or by a firewall that filters TLS: %w", err)
	}
	return err
}

// ShownChain returns the certificates that the server at addr shows to a client with these ALPN protocols.
// They are not verified, and the handshake ends there.
func ShownChain(ctx context.Context, dialer *outbound.Dialer, addr string, protos ...string) ([]*x509.Certificate, error) {
	err := refuseCertificate(ctx, dialer, addr, protos...)
	if refused, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && len(refused.UnverifiedCertificates) > 0 {
		return refused.UnverifiedCertificates, nil
	}
	return nil, fmt.Errorf("%s shows no certificate: %w", addr, err)
}

// refuseCertificate performs a handshake that trusts nobody, and so fails as soon as the server has shown its certificate.
func refuseCertificate(ctx context.Context, dialer *outbound.Dialer, addr string, protos ...string) error {
	conf := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: pki.NodeServerName, RootCAs: x509.NewCertPool(), NextProtos: protos}
	return dialer.Secure(ctx, addr, func(ctx context.Context, raw net.Conn) error { return tls.Client(raw, conf).HandshakeContext(ctx) })
}

// foreignIssuer returns the issuer of the certificate that err refuses, in quotes, unless that is the CA of
// a cluster. A node's certificate is refused for other reasons, such as a wrong clock.
func foreignIssuer(err error) (string, bool) {
	refused, ok := errors.AsType[*tls.CertificateVerificationError](err)
	if !ok || len(refused.UnverifiedCertificates) == 0 {
		return "", false
	}
	issuer := refused.UnverifiedCertificates[0].Issuer
	return "'" + text.Head(text.OneLine(issuer.String()), maxIssuer) + "'", !strings.HasPrefix(issuer.CommonName, clusterIssuer)
}
