package contact

import (
	"context"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	nodeAddr      = "192.0.2.1:7421"
	neighbourAddr = "10.0.0.3:7424"
)

// shop is the network around a machine that reaches no node.
type shop struct {
	route            Route
	resolves         bool
	neighbourHasNode bool
	dialErrors       map[string]error
}

func (*shop) Reach(context.Context) bool                 { return false }
func (*shop) FirstHop() string                           { return "node.example.org:7421" }
func (*shop) Witnesses(context.Context) []string         { return []string{neighbourAddr} }
func (s *shop) ReachesNode(context.Context, string) bool { return s.neighbourHasNode }

func (s *shop) probe() *Probe {
	return &Probe{
		Nodes: s, Neighbours: s,
		Route: func(context.Context, netip.AddrPort) Route { return s.route },
		Dial: func(_ context.Context, addr string) (net.Conn, error) {
			conn, _ := net.Pipe()
			return conn, s.dialErrors[addr]
		},
		Lookup: func(context.Context, string, string) ([]netip.Addr, error) {
			if !s.resolves {
				return nil, os.ErrDeadlineExceeded
			}
			return []netip.Addr{netip.MustParseAddrPort(nodeAddr).Addr()}, nil
		},
	}
}

func TestLost(t *testing.T) {
	const unresolved = "the name node.example.org no longer resolves"
	silent := func(addr string) func(*shop) {
		return func(s *shop) { s.dialErrors[addr] = os.ErrDeadlineExceeded }
	}
	for name, c := range map[string]struct {
		noPings bool
		change  func(*shop)
		want    *Loss
	}{
		"the node is down":           {change: silent(nodeAddr)},
		"the neighbour is off":       {change: silent(neighbourAddr), want: &Loss{What: "no neighbour answers any more", Doubtful: true, Faint: true}},
		"the VPN has ended":          {change: func(s *shop) { s.route.Device = "eth0" }, want: &Loss{What: "its route through wg0 is gone"}},
		"the gateway is silent":      {change: func(s *shop) { s.route.Gateway = false }, want: &Loss{What: "its gateway no longer answers"}},
		"only the node's port fails": {change: func(s *shop) { s.neighbourHasNode = true }, want: &Loss{What: "a neighbour does reach one"}},
		"the resolver is broken":     {change: func(s *shop) { s.resolves = false }, want: &Loss{What: unresolved}},
		"the link is down": {
			change: func(s *shop) { s.resolves = false; silent(nodeAddr)(s) },
			want:   &Loss{What: unresolved, Doubtful: true},
		},
		"without pings, the neighbour's agent restarts": {
			noPings: true, change: func(s *shop) { s.dialErrors[neighbourAddr] = syscall.ECONNREFUSED },
		},
		"without pings, the neighbour is silent": {
			noPings: true, change: silent(neighbourAddr),
			want: &Loss{What: "no neighbour answers any more", Doubtful: true},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := &shop{route: Route{Device: "wg0", Open: true, Gateway: !c.noPings}, resolves: true, dialErrors: map[string]error{}}
			before := s.probe().Look(t.Context())
			c.change(s)
			require.Equal(t, c.want, s.probe().Lost(t.Context(), before))
		})
	}
}
