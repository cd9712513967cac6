//go:build linux

package netlab

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
)

// Every connection between a machine and a node begins at the machine. So the kernel of each node's host counts the first
// packets of TCP connections by their destination, and Lab.Close fails if any was meant for a site.

const countDials = `add table ip dials
	add set ip dials to { type ipv4_addr . inet_service; flags dynamic; }
	add chain ip dials out { type filter hook output priority -300; }
	add rule ip dials out oifname != "lo" tcp flags & (syn | ack) == syn add @to { ip daddr . tcp dport counter }`

// RunsNode says that a node runs on the host, with a mesh port. No machine's agent may run there too.
func (h *Host) RunsNode(port uint16) error {
	if _, err := exec.LookPath("nft"); err != nil {
		return nil //nolint:nilerr // without nft a lab has no routers
	}
	first := len(h.nodePorts) == 0
	h.nodePorts = append(h.nodePorts, port)
	if !first {
		return nil
	}
	return run("ip", "netns", "exec", h.NS, "nft", countDials)
}

// DialsToSites returns how many attempts the hosts of nodes have made to connect to a router, or to a machine behind one, by
// destination. Attempts to reach the mesh port of another node are left out.
func (l *Lab) DialsToSites() (map[netip.AddrPort]int, error) {
	all := map[netip.AddrPort]int{}
	if !slices.ContainsFunc(l.hosts, func(h *Host) bool { return h.isRouter }) {
		return all, nil
	}
	for _, h := range l.hosts {
		if len(h.nodePorts) == 0 {
			continue
		}
		dials, err := h.dials()
		if err != nil {
			return nil, err
		}
		for to, attempts := range dials {
			if l.isInSite(to.Addr()) && !l.isNode(to) {
				all[to] += attempts
			}
		}
	}
	return all, nil
}

func (l *Lab) checkDials() error {
	dials, err := l.DialsToSites()
	if len(dials) > 0 {
		return fmt.Errorf("nodes have tried to connect to machines: %v", dials)
	}
	return err
}

// isInSite reports whether an address is that of a router, now or before ChangeAddress, or of a host behind one.
func (l *Lab) isInSite(addr netip.Addr) bool {
	return strings.HasPrefix(addr.String(), privateNet) || slices.ContainsFunc(l.hosts, func(h *Host) bool {
		return h.isRouter && netip.PrefixFrom(netip.MustParseAddr(h.IP), privateBits).Contains(addr)
	})
}

func (l *Lab) isNode(addr netip.AddrPort) bool {
	return slices.ContainsFunc(l.hosts, func(h *Host) bool {
		return h.IP == addr.Addr().String() && slices.Contains(h.nodePorts, addr.Port())
	})
}

// dials reads the counters of countDials.
func (h *Host) dials() (map[netip.AddrPort]int, error) {
	out, err := exec.Command("ip", "netns", "exec", h.NS, "nft", "--json", "list", "set", "ip", "dials", "to").Output() //nolint:noctx // it ends at once
	var listing struct {
		Nftables []struct {
			Set struct {
				Elem []struct {
					Elem struct {
						Val     struct{ Concat [2]any }
						Counter struct{ Packets int }
					}
				}
			}
		}
	}
	if err := errors.Join(err, json.Unmarshal(out, &listing)); err != nil {
		return nil, fmt.Errorf("read the connection attempts of %s: %w", h.NS, err)
	}
	dials := map[netip.AddrPort]int{}
	for _, object := range listing.Nftables {
		for _, e := range object.Set.Elem {
			to, err := netip.ParseAddrPort(fmt.Sprintf("%v:%v", e.Elem.Val.Concat[0], e.Elem.Val.Concat[1]))
			if err != nil {
				return nil, err
			}
			dials[to] = e.Elem.Counter.Packets
		}
	}
	return dials, nil
}
