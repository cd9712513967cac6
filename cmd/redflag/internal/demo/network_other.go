//go:build !linux

package demo

import (
	"errors"
	"net"
)

// network is loopback: only Linux has network namespaces.
type network struct{}

func newNetwork(string) (network, error) {
	return network{}, errors.New("sites behind routers need Linux")
}

func (network) node(string) (host, error)                 { return loopback, nil }
func (network) machine(string) (host, error)              { return loopback, nil }
func (network) expose(_ host, api string) (string, error) { return api, nil }
func (network) listen(host) (net.Listener, error)         { return listenOnLoopback() }
func (network) crossed() map[string]int64                 { return nil }
func (network) close()                                    {}
