package identity

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/net/sockets"
	"redflag/trust/pki"
)

// certificatePatience is how long a starting member waits for the certificates of the nodes in its --join.
const certificatePatience = 3 * time.Second

// CheckCluster finds out whether the token or a node to join belongs to another cluster than creds.
//
// A refusal must keep the node from starting. There is one if the token is proved to be of another cluster, or if the
// node has no other node, and is told to join another cluster. Otherwise another cluster in --join is only a doubt,
// because a cluster must not lose its voters to whoever answers at an old address. An address that does not answer
// causes neither. CheckCluster also refuses a non-voter that has no other node.
func (i *Identity) CheckCluster(ctx context.Context, creds *pki.Credentials) (doubt, refusal *api.Error) {
	if _, err := os.Stat(i.bootstrapMark()); err == nil { // Ensure discards that identity
		return nil, nil
	}
	if i.cfg.NonVoter && len(i.othersToJoin()) == 0 && i.isAlone() {
		return nil, api.Errorf(api.CodeInvalid, "the only node of a cluster must vote").WithHint("start it with --non-voter=false")
	}
	own := creds.Identity().ClusterID
	token, _ := pki.ParseRegistrationToken(i.cfg.JoinToken) // a damaged one has no CA
	addrs := i.othersToJoin()
	for n, cert := range i.untrustedCertificates(ctx, creds, addrs) {
		if cert == nil {
			continue
		}
		there, err := pki.ClaimedIdentity(cert)
		if err != nil || there.ClusterID == own {
			continue
		}
		doubt = api.Errorf(api.CodeConflict, "this node is a member of the cluster %s, but --join %s is a node of another cluster, %s", own, addrs[n], there.ClusterID).
			WithHint("%s", i.howToChoose())
		tokenIsTheirs := token.CA != nil && ed25519.Verify(token.CA, cert.RawTBSCertificate, cert.Signature)
		if tokenIsTheirs || i.isAlone() {
			return nil, doubt
		}
	}
	return doubt, nil
}

// CheckToken returns a notice if the token is not of a CA in creds. That proves nothing, and must stop nothing: the
// token may be from before a rotation of the CA.
func (i *Identity) CheckToken(creds *pki.Credentials) *api.Error {
	token, _ := pki.ParseRegistrationToken(i.cfg.JoinToken) // a damaged one has no CA
	if i.cfg.JoinToken == "" || hasAuthority(creds.Authorities(), token.CA) {
		return nil
	}
	return api.Errorf(api.CodeConflict, "this node is a member of the cluster %s and ignores its token, which is from another cluster or out of date", creds.Identity().ClusterID).
		WithHint("%s", i.howToChoose())
}

// realDataDir returns the data directory that an operator must move. That of the service is a link.
func (i *Identity) realDataDir() string {
	dir, err := filepath.EvalSymlinks(i.cfg.DataDir)
	if err != nil {
		return i.cfg.DataDir
	}
	return dir
}

// howToChoose says how a member stays in its cluster, and how it joins another.
func (i *Identity) howToChoose() string {
	return "to stay, remove the token, and name only nodes of this cluster in --join; to give up this node's data and join the other cluster, " +
		"stop the node, move " + i.realDataDir() + " away, and try again"
}

// isAlone reports whether this node has neither joined its cluster, nor knows another node of it.
func (i *Identity) isAlone() bool {
	terms, _ := i.readVotingTerms()
	return len(terms.Peers) == 0 && len(i.savedPeers()) == 0
}

// untrustedCertificates returns for each address the certificate that creds do not trust, or nil.
func (i *Identity) untrustedCertificates(ctx context.Context, creds *pki.Credentials, addrs []string) []*x509.Certificate {
	ctx, cancel := context.WithTimeout(ctx, certificatePatience)
	defer cancel()
	certs := make([]*x509.Certificate, len(addrs))
	var wg sync.WaitGroup
	for n, addr := range addrs {
		wg.Go(func() {
			conn, err := sockets.Dial(ctx, i.cfg.Sockets, &net.Dialer{}, "tcp", addr)
			if err != nil {
				return
			}
			defer conn.Close()
			err = tls.Client(conn, creds.AnonymousTLS(pki.ALPNHTTP)).HandshakeContext(ctx)
			if failed, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
				certs[n] = failed.UnverifiedCertificates[0]
			}
		})
	}
	wg.Wait()
	return certs
}

// hasAuthority reports whether a CA bundle has the authority with a key.
func hasAuthority(bundle []byte, key ed25519.PublicKey) bool {
	authorities, _ := pki.Bundle(bundle) // a damaged one has none
	return slices.ContainsFunc(authorities, func(a pki.AuthorityInfo) bool { return a.Key.Equal(key) })
}
