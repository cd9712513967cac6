package swarm

import (
	"context"
	"net"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/internal/net/sockets"
)

// ports has the addresses that are taken. The real default port may belong to an agent of this machine.
type ports struct {
	sockets.Network
	taken map[string]bool
}

func (p ports) Listen(_ context.Context, _ *net.ListenConfig, _, addr string) (net.Listener, error) {
	if p.taken[addr] {
		return nil, syscall.EADDRINUSE
	}
	p.taken[addr] = true
	return &net.TCPListener{}, nil
}

func TestOnlyTheDefaultPortGivesWay(t *testing.T) {
	machine := ports{taken: map[string]bool{}}
	listen := func(addr string) error {
		s := Swarm{cfg: Config{Addr: addr, Sockets: machine, Logger: hclog.NewNullLogger()}}
		_, err := s.listen(t.Context())
		return err
	}
	require.NoError(t, listen(""))
	require.Equal(t, map[string]bool{":7424": true}, machine.taken)
	require.ErrorIs(t, listen(":7424"), syscall.EADDRINUSE)
	require.NoError(t, listen(""))
	require.Contains(t, machine.taken, ":0")
}
