package nodes

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/singleflight"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/node/access"
	"redflag/node/replica"
	"redflag/regions"
	"redflag/regions/gossip"
)

// Nodes knows the other nodes of the cluster and sends requests to them. It is safe for
// concurrent use.
type Nodes struct {
	// Behind returns "" for a node that fetches files ahead. For one that fetches only on demand, it names the link that
	// this spares. It must be set before Nodes is shared.
	Behind func(node string) string
	// CheckOwnVote returns an error if this node should not become a voter. It must be set before Nodes is shared.
	CheckOwnVote func() error

	replica    *replica.Replica
	gossip     *gossip.Gossip
	http       *http.Client
	firstNodes func() []string
	self       api.Node
	audit      *access.Audit
	log        hclog.Logger
	resolver   resolver
	asking     singleflight.Group // see FirstAbsent
}

// Config configures Nodes. Every field is required.
type Config struct {
	Replica *replica.Replica
	Gossip  *gossip.Gossip
	// HTTP authenticates to the mesh ports of other nodes with this node's certificate.
	HTTP *http.Client
	// FirstNodes returns the mesh addresses of other nodes for the time before this
	// node has a replicated state.
	FirstNodes func() []string
	// Self describes this node: its ID, region, address, key, machine and whether it may vote.
	Self   api.Node
	Audit  *access.Audit
	Logger hclog.Logger
}

// New returns Nodes.
func New(cfg Config) *Nodes {
	return &Nodes{
		Behind: func(string) string { return "" }, CheckOwnVote: func() error { return nil },
		replica: cfg.Replica, gossip: cfg.Gossip, http: cfg.HTTP, firstNodes: cfg.FirstNodes, self: cfg.Self, audit: cfg.Audit, log: cfg.Logger,
	}
}

// Members returns all nodes that gossip knows, dead ones and this node included.
func (n *Nodes) Members() []gossip.Member { return n.gossip.Members() }

// Rounds is replica.Replica.Rounds for a task that also follows which nodes are alive.
func (n *Nodes) Rounds(ctx context.Context, pause time.Duration, others ...*backoff.Signal) iter.Seq[*backoff.Round] {
	return n.replica.Rounds(ctx, pause, append(others, n.gossip.Changes())...)
}

// CallTimeout is the time in which another node must answer a request.
const CallTimeout = time.Second

// Client returns a client of the node whose mesh port is at addr.
func (n *Nodes) Client(addr string) *api.Client { return Client(n.http, addr) }

// Dialer returns a function that makes clients of nodes by the address of their
// mesh port.
func Dialer(h *http.Client) func(addr string) *api.Client {
	return func(addr string) *api.Client { return Client(h, addr) }
}

// Client returns a client of the node whose mesh port is at addr.
func Client(h *http.Client, addr string) *api.Client {
	return api.MemberClient(h, "https://"+addr)
}

// AliveByID returns the living nodes, sorted by ID. This node is always among them.
func (n *Nodes) AliveByID() []gossip.Member {
	members := slices.DeleteFunc(n.gossip.Members(), func(m gossip.Member) bool { return !m.Alive })
	slices.SortFunc(members, func(a, b gossip.Member) int { return cmp.Compare(a.ID, b.ID) })
	return members
}

// KeepGossiping connects gossip to nodes that it does not see alive, until ctx ends. That
// is necessary at the start, and after a partition that lasted longer than memberlist
// remembers dead nodes.
func (n *Nodes) KeepGossiping(ctx context.Context) error {
	for round := range n.Rounds(ctx, 2*time.Second) {
		missing := n.unseen()
		if len(missing) == 0 {
			continue
		}
		round.Again()
		// memberlist takes no context and waits 10 s for each address that does not
		// answer. A stopping leader must not wait for it, or it would lead until then.
		joined := make(chan error, 1)
		go func() { //nolint:contextcheck // memberlist takes no context
			_, err := n.gossip.Join(missing)
			joined <- err
		}()
		select {
		case <-ctx.Done():
			return nil
		case err := <-joined:
			if err != nil {
				n.log.Debug("gossip join failed", telemetry.KeyError, err)
			}
		}
	}
	return nil
}

// unseen returns the mesh addresses of nodes that gossip does not see alive.
func (n *Nodes) unseen() []string {
	alive := map[string]bool{n.replica.ID: true}
	for _, m := range n.gossip.Members() {
		alive[m.ID] = alive[m.ID] || m.Alive
	}
	missing := n.KnownAddresses(func(id string) bool { return !alive[id] })
	for id, there := range alive {
		if there && id != n.replica.ID {
			return missing
		}
	}
	// Nobody answers: all others may have new addresses, which --join names.
	return append(n.firstNodes(), missing...)
}

// KnownAddresses returns the mesh addresses of the nodes whose ID want accepts. It also
// reads the Raft configuration: after a start the replicated state may be empty until
// the node has heard from a leader, but the Raft log names the voters.
func (n *Nodes) KnownAddresses(want func(id string) bool) []string {
	addrs := map[string]bool{}
	for _, v := range n.replica.Cluster.Status().Servers() {
		addrs[v.Addr] = addrs[v.Addr] || want(v.ID)
	}
	for _, m := range n.replica.State().Nodes() {
		addrs[m.MeshAddr] = addrs[m.MeshAddr] || want(m.ID)
	}
	maps.DeleteFunc(addrs, func(_ string, wanted bool) bool { return !wanted })
	return slices.Collect(maps.Keys(addrs))
}

// NodesFor returns the living nodes in the order in which agents of a region should use
// them. A stand-in is listed as a node of the region, so that all agents of the region
// use the same node. A node in a minority lists all nodes.
func (n *Nodes) NodesFor(region string) []api.NodeAddr {
	var out []api.NodeAddr
	members := n.gossip.Members()
	standIn := n.StandIn(region)
	for _, m := range members {
		if !m.Alive {
			continue
		}
		a := api.NodeAddr{ID: m.ID, Region: m.Region, Addr: m.MeshAddr, Load: m.Load, RTT: api.Duration(m.RTT), OnDemand: n.OnDemand(m.ID)}
		if m.ID == standIn {
			a.Region = region
		}
		out = append(out, a)
	}
	return regions.Rank(append(out, n.beyondTheCut(out)...), region, nil)
}
