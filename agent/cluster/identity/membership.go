package identity

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/cluster/nodes"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/sockets"
	"redflag/trust/pki"
)

const (
	maxRevocations    = 1 << 20 // bytes of the file
	maxRevokedMembers = 1 << 14
	// maxDetail bounds the text of an incident in bytes, because it is replicated.
	maxDetail = 1024
	// unstoredPause is how long no certificate is requested after one could not be stored.
	unstoredPause = 6 * time.Hour
)

// Membership holds what the agent knows about the cluster's trust: the CA bundle, the
// revoked members, and the renewal of its own certificate. It is safe for concurrent use.
type Membership struct {
	Sockets sockets.Network // optional; it must be set before the first use

	dir     string
	creds   *pki.Credentials
	machine string
	clock   *Clock
	log     hclog.Logger

	mu          sync.Mutex
	revoked     revocations
	authorities uint64 // version of the CA bundle; 0 requests it again
	incidents   []api.Incident
	region      string    // the region an operator moved the agent to; empty until a node reports a move
	fallback    *fallback // nil if the present trust is confirmed
	unstored    time.Time // when a certificate last came that could not be stored
}

// revocations is the revocation list, stored beside the certificate.
type revocations struct {
	Version uint64   `json:"version"`
	KeyIDs  []string `json:"key_ids"`
}

func (r revocations) contains(keyID string) bool { return slices.Contains(r.KeyIDs, keyID) }

// OpenMembership reads the revocation list from the data directory, and makes creds
// refuse revoked members.
func OpenMembership(dataDir string, creds *pki.Credentials, machine string, c *Clock, log hclog.Logger) (*Membership, error) {
	m := &Membership{dir: dir(dataDir), creds: creds, machine: machine, clock: c, log: log}
	b, err := durable.ReadFile(m.revokedPath(), maxRevocations)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read revocations: %w", err)
	}
	if err == nil && json.Unmarshal(b, &m.revoked) != nil {
		m.revoked = revocations{} // version 0 requests the whole list again
	}
	creds.SetRevoked(m.isRevoked)
	return m, m.loadFallback()
}

func (m *Membership) revokedPath() string { return filepath.Join(m.dir, "revoked.json") }

func (m *Membership) isRevoked(keyID string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.revoked.contains(keyID)
}

// TrustSeen returns the versions that a poll sends to the node. It adds a certificate
// request once two thirds of the certificate's lifetime have passed, or when the CA has
// changed.
func (m *Membership) TrustSeen() (api.TrustSeen, error) {
	m.mu.Lock()
	region := m.creds.Identity().Region
	s := api.TrustSeen{Authorities: m.authorities, Revoked: m.revoked.Version, Machine: m.machine, Region: region}
	moved := m.region != "" && m.region != region
	paused := time.Since(m.unstored) < unstoredPause
	m.mu.Unlock()
	if paused || (!moved && !m.creds.RenewalDue("", time.Now()) && !m.issuerChanged()) {
		return s, nil
	}
	csr, err := m.creds.CSR()
	s.CSR = csr
	return s, err
}

// issuerChanged reports whether the cluster now signs with another CA than the one that
// signed the agent's certificate.
func (m *Membership) issuerChanged() bool {
	infos, err := pki.Bundle(m.creds.Authorities())
	return err == nil && infos[0].ID != m.creds.Issuer()
}

// Update stores the changes that the node from has sent. Every node can make such changes,
// also a stolen one, so Update first tries them on the other nodes. It reports whether the
// certificate has changed, so that the caller can reconnect.
func (m *Membership) Update(ctx context.Context, news *api.TrustNews, from string, others []api.NodeAddr) (reconnect bool, err error) {
	if news == nil {
		return false, nil
	}
	defer func() {
		if news.Certificate != nil && (errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.ENOSPC)) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.unstored = time.Now()
		}
	}()
	m.mu.Lock()
	revoked := m.revoked
	m.region = news.Region
	m.mu.Unlock()
	if news.RevokedVersion != 0 {
		if len(news.Revoked) > maxRevokedMembers {
			return false, fmt.Errorf("%d revocations are too many", len(news.Revoked))
		}
		revoked = revocations{Version: news.RevokedVersion, KeyIDs: news.Revoked}
	}
	if m.changes(news) {
		next, err := m.creds.Trial(news.Certificate, news.Authorities)
		if err != nil {
			return false, err
		}
		next.SetRevoked(revoked.contains)
		confirmed, err := m.secondOpinion(ctx, next, others)
		if err != nil {
			return false, fmt.Errorf("trust from node %.64s refused: %w", from, err)
		}
		if !confirmed {
			err = m.keepFallback(from)
		} else {
			m.mu.Lock()
			m.revoked.KeyIDs = revoked.KeyIDs // also if nothing can be written; the version follows once that works
			m.mu.Unlock()
			err = m.dropFallback()
		}
		if err != nil {
			return false, err
		}
	}
	if news.Certificate != nil || (news.Authorities != nil && !bytes.Equal(news.Authorities, m.creds.Authorities())) {
		if err := m.renew(news.Certificate, news.Authorities); err != nil {
			return false, err
		}
		m.log.Info("certificate or CA bundle renewed", "issuer", m.creds.Issuer(), "until", m.creds.ValidUntil().UTC().Format(time.RFC3339))
	}
	if news.Authorities != nil {
		m.mu.Lock()
		m.authorities = news.AuthoritiesVersion
		m.mu.Unlock()
	}
	if news.RevokedVersion != 0 {
		if err := m.saveRevoked(revoked); err != nil {
			return false, err
		}
		m.log.Info("revocation list changed", "revoked", len(revoked.KeyIDs))
	}
	return news.Certificate != nil, nil
}

// changes reports whether news differ from what the agent trusts already. After its start it
// gets everything once more.
func (m *Membership) changes(news *api.TrustNews) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return news.Certificate != nil || (news.Authorities != nil && !bytes.Equal(news.Authorities, m.creds.Authorities())) ||
		(news.RevokedVersion != 0 && !slices.Equal(news.Revoked, m.revoked.KeyIDs))
}

func (m *Membership) saveRevoked(next revocations) error {
	if err := durable.WriteJSON(m.revokedPath(), next); err != nil {
		return fmt.Errorf("write revocations: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.revoked = next
	return nil
}

// VerifyCommands returns the commands that a node of the cluster has signed for this
// agent, with the signed content. Each other command becomes an incident.
func (m *Membership) VerifyCommands(cmds []api.Command) []api.Command {
	var out []api.Command
	for _, cmd := range cmds {
		signed, by, err := m.creds.VerifyCommand(cmd.Order, m.clock.Now())
		if err == nil && (signed.ID == "" || len(signed.ID) > api.MaxCommandID) {
			err = fmt.Errorf("%w: invalid command id", pki.ErrSignedCommand)
		}
		if err != nil {
			id := cmd.ID[:min(len(cmd.ID), api.MaxCommandID)]
			m.log.Warn("command refused", telemetry.KeyCommand, id, "from", by.ID, telemetry.KeyError, err)
			m.AddIncident(api.Incident{Class: "order", Detail: err.Error(), Command: id, Node: by.ID})
			continue
		}
		out = append(out, signed)
	}
	return out
}

// CheckTime returns an error if a node has signed a command for another time.
func (m *Membership) CheckTime(cmds []api.Command) error {
	for _, cmd := range cmds {
		if _, by, err := m.creds.VerifyCommand(cmd.Order, m.clock.Now()); errors.Is(err, pki.ErrCommandTime) {
			return api.Errorf(api.CodeUnavailable, "node %s signs commands for another time: %v", by.ID, err)
		}
	}
	return nil
}

// AddIncident keeps an incident for the audit log until a poll has delivered it.
func (m *Membership) AddIncident(i api.Incident) {
	i.At = time.Now().UTC()
	if len(i.Detail) > maxDetail {
		i.Detail = i.Detail[:maxDetail]
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	known := slices.ContainsFunc(m.incidents, func(o api.Incident) bool {
		return o.Class == i.Class && o.Detail == i.Detail && o.Command == i.Command
	})
	if !known && len(m.incidents) < api.MaxIncidents {
		m.incidents = append(m.incidents, i)
	}
}

// Incidents returns the incidents that no poll has delivered yet.
func (m *Membership) Incidents() []api.Incident {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.incidents)
}

// RemoveIncidents removes the first n incidents after a poll has delivered them.
func (m *Membership) RemoveIncidents(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.incidents = slices.Delete(m.incidents, 0, min(n, len(m.incidents)))
}

// RenewCertificate replaces a certificate that nodes no longer accept, for example
// because it expired while the machine was off. Nodes renew it for the enrolled key
// without a valid certificate. The node's answer is checked like any other change of trust: if it
// would make other nodes unreachable, the next node is tried.
func (m *Membership) RenewCertificate(ctx context.Context, list *nodes.List) error {
	if err := m.certify(ctx, list, func(string) *tls.Config { return m.creds.AnonymousTLS(pki.ALPNHTTP) }, m.requestRenewal); err != nil {
		return fmt.Errorf("renew certificate: %w", err)
	}
	m.log.Info("expired or early certificate renewed")
	return nil
}

func (m *Membership) requestRenewal(ctx context.Context, c *api.Client) (resp api.RenewResponse, err error) {
	csr, err := m.creds.CSR()
	if err == nil {
		err = c.Do(ctx, http.MethodPost, "/v1/enrol/renew", api.RenewRequest{AgentID: m.creds.Identity().ID, CSR: csr, Moves: true}, &resp)
	}
	return resp, err
}

// certify requests a certificate and the CA bundle without presenting a certificate, and stores them.
func (m *Membership) certify(
	ctx context.Context, list *nodes.List, conf func(addr string) *tls.Config, request func(context.Context, *api.Client) (api.RenewResponse, error),
) error {
	stranger := nodes.NewClient(list, conf, m.log)
	defer stranger.Close()
	return stranger.Try(ctx, nodes.OtherNodeMayHelp, func(call context.Context, n api.NodeAddr, c *api.Client) error {
		resp, err := request(call, c)
		if err != nil {
			return err
		}
		others := slices.DeleteFunc(list.Ranked(), func(o api.NodeAddr) bool { return o.Addr == n.Addr || o.ID == n.ID })
		// The timeout of a single call is too short to ask the other nodes.
		if _, err := m.Update(ctx, &api.TrustNews{Certificate: resp.Certificate, Authorities: resp.Authorities}, n.ID, others); err != nil {
			m.AddIncident(api.Incident{Class: "trust", Node: n.ID, Detail: err.Error()})
			return api.Errorf(api.CodeUnavailable, "node %.64s: %v", n.ID, err)
		}
		return nil
	})
}

// renew replaces the certificate and the CA bundle. If the new certificate is for a different region,
// it first records the region that the agent leaves.
func (m *Membership) renew(certificate, authorities []byte) error {
	next, err := m.creds.Trial(certificate, authorities)
	if err != nil {
		return err
	}
	if before := m.creds.Identity().Region; next.Identity().Region != before {
		if err := saveLeft(m.dir, before); err != nil {
			return err
		}
	}
	return m.creds.Renew(certificate, authorities)
}
