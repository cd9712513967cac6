// Package fetchtest configures a real fetcher for a machine without a network, for the tests of the agent's packages.
//
// It must never open a socket of the operating system.
package fetchtest

import (
	"context"
	"errors"
	"net"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/cluster/nodes"
	"redflag/agent/fetch/swarm"
	"redflag/internal/net/meter"
)

// Network has the parts of an agent that a fetcher needs to reach other machines.
type Network struct {
	Swarm  *swarm.Swarm
	Limits *swarm.Limits
	Nodes  *nodes.List
}

// Offline returns the network of a machine that knows no node, and can open no socket.
func Offline(dataDir string) Network {
	log := hclog.NewNullLogger()
	n := Network{Limits: swarm.NewLimits(swarm.LimitsConfig{Logger: log}), Nodes: &nodes.List{}}
	n.Swarm = swarm.New(swarm.Config{
		DataDir: dataDir, Limits: n.Limits, Nodes: &nodes.Client{Nodes: n.Nodes}, Logger: log,
		Sockets: n, Meter: meter.New(n, func(net.Addr) bool { return false }),
	})
	return n
}

var errOffline = errors.New("the machine has no network")

// Dial implements sockets.Network.
func (Network) Dial(context.Context, *net.Dialer, string, string) (net.Conn, error) {
	return nil, errOffline
}

// Listen implements sockets.Network.
func (Network) Listen(context.Context, *net.ListenConfig, string, string) (net.Listener, error) {
	return nil, errOffline
}
