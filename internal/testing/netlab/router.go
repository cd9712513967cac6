//go:build linux

package netlab

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"time"
)

// Every router gives its machines addresses in the same private network, as routers with factory
// settings do: 192.168.1.1 is the router.
const (
	privateNet  = "192.168.1."
	privateBits = 24
	firstHost   = 20 // last octet of the first machine's address
	// A bridge without its own MAC address uses that of a port, and changes it when
	// another machine is connected: the first machines would lose their router.
	routerMAC = "02:00:00:00:00:01"
)

// Router connects a site to s: a shop or a ship behind one outer address (NAT) and one cable
// with the rates of link. It returns the switch of the site. Machines behind the router can reach the other
// hosts of the lab, but not the other way round. Router also needs the nft command.
func (s *Switch) Router(link Link) (*Switch, error) {
	if _, err := exec.LookPath("nft"); err != nil {
		return nil, fmt.Errorf("%w, and nft for routers; install Debian's package nftables", ErrUnavailable)
	}
	r, err := s.Host(link)
	if err != nil {
		return nil, err
	}
	r.isRouter = true
	site := &Switch{lab: s.lab, ns: r.NS, name: "lan", router: r}
	for _, step := range [][]string{
		{"ip", "-n", r.NS, "link", "add", site.name, "address", routerMAC, "type", "bridge"},
		{"ip", "-n", r.NS, "addr", "add", fmt.Sprintf("%s1/%d", privateNet, privateBits), "dev", site.name},
		{"ip", "-n", r.NS, "link", "set", site.name, "up"},
		{"ip", "netns", "exec", r.NS, "nft", `add table ip nat
			add chain ip nat out { type nat hook postrouting priority 100; }
			add rule ip nat out oifname "eth0" masquerade
			add table ip filter
			add chain ip filter in { type filter hook forward priority 0; }
			add rule ip filter in iifname "eth0" ct state new drop`},
	} {
		if err := run(step[0], step[1:]...); err != nil {
			return nil, err
		}
	}
	return site, r.Do(func() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0) })
}

// hostBehindRouter adds the host with number n to the site of a router.
func (s *Switch) hostBehindRouter(n int, link Link) (*Host, error) {
	if firstHost+s.hosts > maxNumber {
		return nil, fmt.Errorf("a site has at most %d hosts", maxNumber-firstHost+1)
	}
	h, err := s.connect(n, fmt.Sprintf("%s%d", privateNet, firstHost+s.hosts), privateBits, link)
	if err != nil {
		return nil, err
	}
	s.hosts++
	return h, run("ip", "-n", h.NS, "route", "add", "default", "via", privateNet+"1")
}

// Isolate prevents the machines of a site from reaching each other, as "client isolation" in a
// wireless network does. It applies only to the hosts that are already connected.
func (s *Switch) Isolate() error {
	for _, h := range s.lab.hosts {
		if h.portNS != s.ns || h.master != s.name {
			continue
		}
		if err := run("ip", "-n", s.ns, "link", "set", h.port, "type", "bridge_slave", "isolated", "on"); err != nil {
			return err
		}
	}
	return nil
}

// ChangeAddress gives a router another outer address, as a mobile network does after an outage. That breaks all connections.
func (s *Switch) ChangeAddress() error {
	r := s.router
	if err := run("ip", "-n", r.NS, "-4", "addr", "flush", "dev", "eth0"); err != nil {
		return err
	}
	r.IP = netip.MustParseAddr(r.IP).Next().String()
	return run("ip", "-n", r.NS, "addr", "add", fmt.Sprintf("%s/%d", r.IP, outerBits), "dev", "eth0")
}

// ForgetAfter makes a router forget connections that are silent for a time, in whole seconds. Their next packet gets another outer
// port, so that the other end refuses it. By default Linux would choose the same port, and the connection would go on.
func (s *Switch) ForgetAfter(silence time.Duration) error {
	if err := run("ip", "netns", "exec", s.ns, "nft", `insert rule ip nat out oifname "eth0" masquerade fully-random`); err != nil {
		return err
	}
	return s.router.Do(func() error {
		return os.WriteFile("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_established", fmt.Append(nil, int(silence.Seconds())), 0)
	})
}

// Shape changes the rates of the cable between a router and the switch above it.
func (s *Switch) Shape(link Link) error { return s.router.Shape(link) }

// Gateway returns the router of a site, for tests that change how it forwards. It returns nil for a switch
// without a router.
func (s *Switch) Gateway() *Host { return s.router }
