package sockets

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

type tcpConn struct {
	net.Conn
	probes net.KeepAliveConfig
}

func (c *tcpConn) SetKeepAliveConfig(cfg net.KeepAliveConfig) error {
	c.probes = cfg
	return nil
}

func TestKeepAliveBeneathTLS(t *testing.T) {
	raw := &tcpConn{probes: net.KeepAliveConfig{Enable: true}}
	KeepAlive(tls.Client(raw, nil), net.KeepAliveConfig{})
	require.False(t, raw.probes.Enable)
}
