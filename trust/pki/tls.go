package pki

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"time"
)

// The ALPN protocols on the mesh port.
const (
	ALPNHTTP   = "http/1.1"
	ALPNRaft   = "redflag-raft/1"
	ALPNGossip = "redflag-gossip/1"
	ALPNSwarm  = "redflag-swarm/1"
)

// ServerTLS returns the TLS configuration of the mesh port. A client without a
// certificate may connect, to enrol or to check the health; a client with one must
// be a member. New credentials apply to the next handshake.
func (c *Credentials) ServerTLS(protos ...string) *tls.Config {
	conf := c.server(tls.VerifyClientCertIfGiven, protos)
	conf.SessionTicketsDisabled = false // only clients with PollingTLS request a ticket
	return conf
}

// TicketKey returns a key for TLS session tickets that stays the same after a restart, so that agents
// can resume their sessions. Each node has its own key: anyone who knows it can forge a ticket in any
// agent's name, and a stolen node must not be able to do that at other nodes.
func (c *Credentials) TicketKey() [32]byte {
	mac := hmac.New(sha256.New, c.current.Load().certificate.PrivateKey.(ed25519.PrivateKey).Seed())
	mac.Write([]byte("redflag-session-tickets/1"))
	return [32]byte(mac.Sum(nil))
}

// PeerServerTLS is ServerTLS with a mandatory client certificate.
func (c *Credentials) PeerServerTLS(protos ...string) *tls.Config {
	return c.server(tls.RequireAndVerifyClientCert, protos)
}

// NodeClientTLS returns the configuration to connect to a node; it refuses an agent
// at the other end. It trusts the authorities at the time of the call, so use a new
// configuration for each connection.
func (c *Credentials) NodeClientTLS(protos ...string) *tls.Config {
	return c.client(NodeServerName, protos)
}

// PollingTLS is NodeClientTLS for a client that connects to the node at addr
// repeatedly. It resumes the previous session, which saves both ends the
// signatures. On resumption crypto/tls still checks the certificates' validity and
// the current authorities, and VerifyConnection checks for revocation. New
// credentials start a new session.
func (c *Credentials) PollingTLS(addr string, protos ...string) *tls.Config {
	conf := c.NodeClientTLS(protos...)
	conf.SessionTicketsDisabled = false
	conf.ClientSessionCache = sessionOf{c.current.Load().sessions, addr}
	return conf
}

// sessionOf caches the session with one node. crypto/tls uses the server name as
// the key, but all nodes have the same name and cannot decrypt each other's
// tickets.
type sessionOf struct {
	all  tls.ClientSessionCache
	addr string
}

func (s sessionOf) Get(string) (*tls.ClientSessionState, bool)    { return s.all.Get(s.addr) }
func (s sessionOf) Put(_ string, session *tls.ClientSessionState) { s.all.Put(s.addr, session) }

// PeerClientTLS is NodeClientTLS for any member of the cluster, node or agent.
func (c *Credentials) PeerClientTLS(protos ...string) *tls.Config {
	return c.client(SwarmServerName, protos)
}

func (c *Credentials) server(auth tls.ClientAuthType, protos []string) *tls.Config {
	conf := c.baseTLS(protos)
	conf.ClientAuth = auth
	conf.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		m := c.current.Load()
		live := c.baseTLS(protos)
		live.ClientAuth = auth
		live.SessionTicketsDisabled = conf.SessionTicketsDisabled
		live.ClientCAs = m.roots
		live.Certificates = []tls.Certificate{m.certificate}
		live.VerifyConnection = c.verifierOf(m)
		return live, nil
	}
	return conf
}

func (c *Credentials) client(serverName string, protos []string) *tls.Config {
	m := c.current.Load()
	conf := c.baseTLS(protos)
	conf.ServerName = serverName
	conf.RootCAs = m.roots
	conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return &c.current.Load().certificate, nil
	}
	conf.VerifyConnection = c.verifierOf(m)
	return conf
}

// baseTLS disables session resumption: connections between nodes and between peers
// are long-lived.
func (c *Credentials) baseTLS(protos []string) *tls.Config {
	return &tls.Config{
		Time:                   c.time,
		MinVersion:             tls.VersionTLS13,
		NextProtos:             protos,
		SessionTicketsDisabled: true,
	}
}

// verifierOf returns a function that runs after the certificate chain was verified.
// It refuses members of another cluster, certificates without a valid identity, and
// revoked members.
func (c *Credentials) verifierOf(m *material) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		if len(state.PeerCertificates) == 0 {
			return nil // ClientAuth allows clients without a certificate
		}
		id, err := IdentityOf(state)
		if err != nil {
			return err
		}
		if id.ClusterID != m.identity.ClusterID {
			return errWrongCluster
		}
		return c.checkRevoked(state.PeerCertificates[0])
	}
}

// UseClock replaces the clock that decides about the validity of certificates in
// handshakes. now must be safe for concurrent use.
func (c *Credentials) UseClock(now func() time.Time) { c.clock.Store(&now) }

func (c *Credentials) time() time.Time {
	if now := c.clock.Load(); now != nil {
		return (*now)()
	}
	return time.Now()
}
