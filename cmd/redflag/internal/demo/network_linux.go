package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"strings"

	"redflag/api"
	"redflag/internal/testing/netlab"
)

// network has one site behind a router for each region. The nodes are outside the sites. The zero
// value is loopback.
type network struct {
	lab      *netlab.Lab
	internet *netlab.Switch
	sites    map[string]*netlab.Switch // by region
	hosts    map[string]*netlab.Host   // the hosts of the nodes, by IP address
	exposed  *[]net.Listener
}

// newNetwork creates the network. Each site's link has the given rate downstream and a quarter of
// that rate upstream. On error it returns the loopback network.
func newNetwork(limit string) (network, error) {
	down, err := api.ParseRate(limit)
	if err != nil {
		return network{}, err
	}
	n := network{sites: map[string]*netlab.Switch{}, hosts: map[string]*netlab.Host{}, exposed: new([]net.Listener)}
	if n.lab, err = netlab.New(); err != nil {
		return network{}, err
	}
	if n.internet, err = n.lab.Switch(nil, netlab.Link{}); err == nil {
		for _, region := range regions {
			if n.sites[region], err = n.internet.Router(netlab.Link{Up: down / 4, Down: down}); err != nil {
				break
			}
		}
	}
	if err != nil {
		return network{}, errors.Join(err, n.lab.Close())
	}
	return n, nil
}

// node returns a new host outside of all sites.
func (n network) node(string) (host, error) {
	if n.lab == nil {
		return loopback, nil
	}
	h, err := n.internet.Host(netlab.Link{})
	if err != nil {
		return host{}, err
	}
	n.hosts[h.IP] = h
	return on(h), nil
}

// machine returns a new machine of a region's site.
func (n network) machine(region string) (host, error) {
	if n.lab == nil {
		return loopback, nil
	}
	h, err := n.sites[region].Host(netlab.Link{})
	if err != nil {
		return host{}, err
	}
	return on(h), nil
}

func on(h *netlab.Host) host {
	return host{ip: h.IP, run: func(name string, args ...string) *exec.Cmd {
		return h.Command(context.Background(), name, args...) // Stop interrupts it, or kills it
	}}
}

// expose makes the operator API of a node reachable from this machine, and returns its URL. The
// node serves the API on its own loopback interface.
func (n network) expose(node host, url string) (string, error) {
	if n.lab == nil {
		return url, nil
	}
	ln, err := listenOnLoopback()
	if err != nil {
		return "", fmt.Errorf("expose the API of a node: %w", err)
	}
	*n.exposed = append(*n.exposed, ln)
	h, addr := n.hosts[node.ip], strings.TrimPrefix(url, "http://")
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return // the demo has ended
			}
			go forward(c, h, addr)
		}
	}()
	return "http://" + ln.Addr().String(), nil
}

// listen opens a port that a node reaches on its own loopback interface.
func (n network) listen(node host) (l net.Listener, err error) {
	if n.lab == nil {
		return listenOnLoopback()
	}
	err = n.hosts[node.ip].Do(func() error {
		l, err = listenOnLoopback()
		return err
	})
	return l, err
}

// forward connects c to an address on a host until one side closes.
func forward(c net.Conn, h *netlab.Host, addr string) {
	defer c.Close()
	var there net.Conn
	err := h.Do(func() (err error) {
		there, err = net.Dial("tcp", addr) //nolint:noctx // on loopback it does not wait
		return err
	})
	if err != nil {
		return // the node is down, and the caller tries another
	}
	defer there.Close()
	go func() {
		defer there.Close()
		_, _ = io.Copy(there, c)
	}()
	_, _ = io.Copy(c, there)
}

// crossed returns how many bytes have come down the link of each region's site.
func (n network) crossed() map[string]int64 {
	all := map[string]int64{}
	for region, site := range n.sites {
		if down, _, err := site.Counters(); err == nil {
			all[region] = down
		}
	}
	return all
}

func (n network) close() {
	if n.lab == nil {
		return
	}
	for _, ln := range *n.exposed {
		_ = ln.Close()
	}
	_ = n.lab.Close() // at worst, empty namespaces remain
}
