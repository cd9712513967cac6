package mesh

import (
	"crypto/tls"
	"io"
	"net"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/memnet"
	"redflag/trust/pki"
)

// countedSessions counts the tickets that a client gets.
type countedSessions struct {
	tls.ClientSessionCache
	tickets [][]byte
}

func (c *countedSessions) Put(key string, s *tls.ClientSessionState) {
	if ticket, _, _ := s.ResumptionState(); ticket != nil {
		c.tickets = append(c.tickets, ticket)
	}
	c.ClientSessionCache.Put(key, s)
}

func enrolled(t *testing.T, ca *pki.Authority, role pki.Role) *pki.Credentials {
	t.Helper()
	dir := t.TempDir()
	key, err := pki.LoadOrCreateKey(filepath.Join(dir, pki.KeyFile))
	require.NoError(t, err)
	csr, err := pki.NewCSR(key)
	require.NoError(t, err)
	cert, err := ca.Sign(csr, pki.Identity{ClusterID: ca.ClusterID(), Role: role, ID: string(role), Region: "eu"}, 7*24*time.Hour, time.Now())
	require.NoError(t, err)
	require.NoError(t, pki.SaveCredentials(dir, cert, ca.CertificatePEM()))
	creds, err := pki.LoadCredentials(dir)
	require.NoError(t, err)
	return creds
}

func TestTicketsAreSmallAndLastADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, err := pki.NewAuthority("c1", time.Now())
		require.NoError(t, err)
		node, agent := enrolled(t, ca, pki.RoleNode), enrolled(t, ca, pki.RoleAgent)
		client := agent.PollingTLS("n1", pki.ALPNHTTP)
		sessions := &countedSessions{ClientSessionCache: client.ClientSessionCache}
		client.ClientSessionCache = sessions
		var network memnet.Net
		ln, err := network.Host("127.0.0.2").Listen(t.Context(), &net.ListenConfig{KeepAlive: -1}, "tcp", ":7")
		require.NoError(t, err)
		resumes := func() bool { // each time with a node that has just started
			server := node.ServerTLS(pki.ALPNHTTP)
			small, err := newTickets(node.TicketKey(), node.Authorities)
			require.NoError(t, err)
			small.serve(server)
			here, err := network.Host("127.0.0.3").Dial(t.Context(), &net.Dialer{KeepAlive: -1}, "tcp", ln.Addr().String())
			require.NoError(t, err)
			defer here.Close()
			there, err := ln.Accept()
			require.NoError(t, err)
			defer there.Close()
			go func() { _, _ = tls.Server(there, server).Write([]byte("!")) }()
			conn := tls.Client(here, client)
			_, err = io.ReadFull(conn, make([]byte, 1))
			require.NoError(t, err)
			return conn.ConnectionState().DidResume
		}
		require.False(t, resumes())
		require.True(t, resumes())
		require.Len(t, sessions.tickets, 1)
		require.Less(t, len(sessions.tickets[0]), 550)
		time.Sleep(ticketRenewal)
		require.True(t, resumes())
		require.Len(t, sessions.tickets, 2)
	})
}
