package members

import (
	"bytes"
	"context"
	"time"

	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/node/replica"
	"redflag/trust/pki"
)

const (
	// identityRetry is the time until the next try after a node has failed to keep up its certificate.
	identityRetry = 10 * time.Second
	// identityEvery is how often a node looks whether its own certificate has to be renewed while the state
	// does not change, as on a node that is cut off.
	identityEvery = 5 * time.Minute
	// identityLooks is the least number of these looks in the life of a certificate.
	identityLooks = 100
)

// KeepIdentity follows the replicated CA bundle and renews this node's own
// certificate, which it signs itself: every node can open the CA's key. It
// disconnects members as soon as they are revoked.
func (m *Members) KeepIdentity(ctx context.Context) error {
	seen := uint64(0)
	for round := range m.replica.Rounds(ctx, replica.Settle) {
		round.Within(m.replica.Pause(min(identityEvery, max(identityRetry, m.replica.CertificateLife()/identityLooks))))
		if v := m.replica.State().RevocationVersion(); v != seen {
			seen = v
			if cut := m.port.Cut(m.Revoked); cut > 0 {
				m.log.Info("connections of revoked members closed", "connections", cut)
			}
		}
		if cluster, ok := m.replica.State().Cluster(); ok {
			err := m.ensureSealingKey(ctx, cluster.SealingKey)
			if err == nil {
				err = m.followCA(cluster)
			}
			if err != nil && ctx.Err() == nil {
				m.log.Error("own certificate not kept up", telemetry.KeyError, err)
				round.Within(m.replica.Pause(identityRetry))
			}
		}
	}
	return nil
}

// Revoked reports whether a key is revoked. It always reads the current state, because
// restoring a snapshot replaces it.
func (m *Members) Revoked(keyID string) bool { return m.replica.State().Revoked(keyID) }

// followCA updates this node's CA bundle, and renews its certificate when it is due. The
// cluster's bundle always changes first, so that it contains the new authority.
func (m *Members) followCA(cluster state.Cluster) error {
	if m.authorities == nil || !bytes.Equal(m.bundle, cluster.Authorities) {
		parsed, err := pki.Bundle(cluster.Authorities)
		if err != nil {
			return err
		}
		m.bundle, m.authorities = cluster.Authorities, parsed
	}
	infos := m.authorities
	// A certificate that is not valid yet was made while this node's clock was ahead.
	if now := time.Now(); m.creds.RenewalDue(infos[0].ID, now) || now.Before(m.creds.ValidFrom()) {
		csr, err := m.creds.CSR()
		if err != nil {
			return err
		}
		cert, _, err := m.Certify(csr, pki.RoleNode, m.replica.ID, m.replica.Region)
		if err != nil {
			return err
		}
		if err := m.creds.Renew(cert, cluster.Authorities); err != nil {
			return err
		}
		m.log.Info("own certificate renewed", "issuer", infos[0].ID, "until", m.creds.ValidUntil().UTC().Format(time.RFC3339))
	}
	if !bytes.Equal(m.creds.Authorities(), cluster.Authorities) {
		if err := m.creds.Renew(nil, cluster.Authorities); err != nil {
			return err
		}
		m.log.Info("CA bundle changed", "authorities", len(infos), "stage", string(cluster.CAStage))
	}
	if !bytes.Equal(m.savedIssuer, cluster.SealedCAKey) {
		if err := m.creds.SaveIssuer(cluster.SealedCAKey); err != nil {
			return err
		}
		m.savedIssuer = cluster.SealedCAKey
	}
	if err := m.sealing.Use(cluster.SealingKey); err != nil { // now nothing here needs the previous one
		return err
	}
	node, _ := m.replica.State().Node(m.replica.ID)
	m.confirm(state.Confirmation{Version: node.Confirmed, Issuer: node.Issuer},
		state.Confirmation{Node: true, ID: m.replica.ID, Version: cluster.CAVersion, Issuer: m.creds.Issuer()})
	return nil
}
