package nodes

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/consensus"
	"redflag/consensus/state"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/ownversion"
	"redflag/node/access"
	"redflag/node/web"
	"redflag/regions/gossip"
)

// All returns the nodes of the replicated state, with their present condition as
// gossip and Raft know it.
func (n *Nodes) All() []api.Node {
	alive := map[string]gossip.Member{}
	for _, m := range n.gossip.Members() {
		if m.Alive {
			alive[m.ID] = m
		}
	}
	st := n.replica.Cluster.Status()
	out := n.replica.State().Nodes()
	for i := range out {
		if m, ok := alive[out[i].ID]; ok { // gossip has the newest address
			out[i].Alive, out[i].Version, out[i].MeshAddr = true, m.Version, m.MeshAddr
			out[i].Load, out[i].RTT = m.Load, api.Duration(m.RTT)
			if m.API != "" {
				out[i].API = "https://" + m.API
			}
		}
		out[i].Leader = out[i].ID == st.LeaderID
		for _, v := range st.Voters {
			out[i].Voter = out[i].Voter || v.ID == out[i].ID
		}
	}
	return out
}

// OldestVersion returns the oldest version among the nodes, including those that are down. It returns "" if gossip
// no longer knows one of them, or one prints no version number.
func (n *Nodes) OldestVersion() (oldest string) {
	versions := map[string]string{}
	for _, m := range n.gossip.Members() {
		versions[m.ID] = m.Version
	}
	for _, node := range n.replica.State().Nodes() {
		version := versions[node.ID]
		if ownversion.AgentNumber(version) != version {
			return ""
		}
		if oldest == "" || ownversion.AgentAtLeast(oldest, version) {
			oldest = version
		}
	}
	return oldest
}

// List answers operators with all nodes.
func (n *Nodes) List(*http.Request) (any, error) { return n.All(), nil }

// Remove removes a node from the cluster and revokes its key. The leader then removes it
// from the Raft configuration. A living node can be removed only with ?stolen=true: then
// the other nodes close its connections, and accept no new ones.
func (n *Nodes) Remove(r *http.Request) (any, error) {
	id := r.PathValue("id")
	stolen := r.URL.Query().Get("stolen") == "true"
	restored := n.replica.State().LastRestore().Event != 0 // which has removed the node, and brought back its keys
	if _, ok := n.replica.State().Node(id); !ok && (!stolen || !restored) {
		return nil, api.Errorf(api.CodeNotFound, "there is no node %q", id).WithHint("list the nodes: redflag nodes")
	}
	if all := n.replica.State().Nodes(); stolen && restored && len(all) == 1 && all[0].ID == id {
		return nil, api.Errorf(api.CodeConflict, "node %s is the restored node, and the only one", id).
			WithHint("if its former host was stolen, replace the keys under another name: redflag nodes remove %s-old --stolen", id)
	}
	for _, m := range n.All() {
		if m.ID == id && m.Alive && !stolen {
			return nil, api.Errorf(api.CodeConflict, "node %s is still running", id).
				WithHint("stop it first, and wait until redflag nodes shows it silent; if it was stolen: redflag nodes remove %s --stolen", id)
		}
	}
	entry := state.RemoveNode{ID: id, Stolen: stolen}
	if since := r.URL.Query().Get("since"); since != "" && entry.Stolen {
		at, err := time.Parse(time.RFC3339, since)
		if err != nil {
			return nil, api.Errorf(api.CodeInvalid, "since is not a time in RFC 3339: %.64q", since)
		}
		entry.Since = at.UTC()
	}
	if _, err := n.replica.Propose(r.Context(), state.TypeRemoveNode, entry); err != nil {
		return nil, err
	}
	telemetry.For(r.Context(), n.log).Info("node removed", "removed", id)
	return nil, nil
}

// AnnounceSelf records this node's mesh address, its region, its machine, and whether it may vote, if the replicated
// state has something else. No other node can do that for it. A node that comes back at another
// address hears of no leader, which still uses the old one. So it sends the change to every
// node, and the leader among them accepts it.
func (n *Nodes) AnnounceSelf(ctx context.Context) error {
	for round := range n.replica.Rounds(ctx, time.Second) {
		self, st := n.self, n.replica.State()
		if st.IsTooNewChange(state.PutNode{Node: self}) {
			self.Machine = "" // it follows when the log level rises
		}
		known, ok := st.Node(self.ID)
		if known.NonVoter && !self.NonVoter && !n.mayVote() {
			self.NonVoter = true // the health check says why
			round.Within(time.Minute)
		}
		if !ok || known.MeshAddr != self.MeshAddr || known.Region != self.Region || known.NonVoter != self.NonVoter || known.Machine != self.Machine {
			round.Again()
			if err := n.announce(ctx, state.PutNode{Node: self}); err != nil {
				n.log.Debug("address not announced", telemetry.KeyError, err)
			}
		} else if self.Machine == n.self.Machine && self.NonVoter == n.self.NonVoter {
			break
		}
	}
	return nil
}

// mayVote reports whether this node may turn from a non-voter into a voter. A node to which the recovery of a lost majority has
// given a vote keeps that.
func (n *Nodes) mayVote() bool {
	isSelf := func(s consensus.Server) bool { return s.ID == n.self.ID }
	return slices.ContainsFunc(n.replica.Cluster.Status().Voters, isSelf) || n.CheckOwnVote() == nil
}

func (n *Nodes) announce(ctx context.Context, moved state.PutNode) error {
	if n.replica.Cluster.IsLeader() {
		_, err := n.replica.Propose(ctx, state.TypePutNode, moved)
		return err
	}
	entry, err := state.EncodeEntry(state.TypePutNode, time.Now(), moved)
	if err != nil {
		return err
	}
	others := n.KnownAddresses(func(id string) bool { return id != n.self.ID })
	if len(others) == 0 {
		others = n.firstNodes()
	}
	errs := make([]error, len(others))
	var group sync.WaitGroup
	for i, addr := range others {
		group.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, CallTimeout)
			defer cancel()
			_, errs[i] = Forward(n.http)(ctx, "", addr, entry)
		})
	}
	group.Wait()
	return errors.Join(errs...)
}

// GossipLoad regularly sends this node's load to the other nodes until ctx ends. load
// returns it in percent of the poll budget.
func (n *Nodes) GossipLoad(ctx context.Context, load func() int) error {
	for backoff.Sleep(ctx, loadEvery) {
		if err := n.gossip.SetLoad(load()); err != nil {
			n.log.Warn("load not sent to other nodes", telemetry.KeyError, err)
		}
	}
	return nil
}

// loadEvery is how often a node sends its load.
const loadEvery = 5 * time.Second

// pathPropose is the route to which followers send changes for the leader.
const pathPropose = "/v1/mesh/propose"

// HandleForward proposes a change that a follower has forwarded to this node, the leader. It
// refuses changes that no node can make on its own, and records that.
func (n *Nodes) HandleForward(r *http.Request) (any, error) {
	b, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	from := access.Identity(r.Context()).ID
	if refused := n.replica.State().CheckForwarded(from, b, time.Now()); refused != nil {
		n.audit.Event(r, "node "+from, "denied: "+r.Pattern, r.URL.Path, refused.Error())
		return nil, refused
	}
	out, err := n.replica.Cluster.HandleForward(r.Context(), b)
	if err != nil {
		return nil, err
	}
	return web.Raw{ContentType: "application/cbor", Body: out}, nil
}

// Forward returns a function that sends a proposal to the leader.
func Forward(h *http.Client) func(ctx context.Context, leaderID, leaderAddr string, proposal []byte) ([]byte, error) {
	return func(ctx context.Context, _, leaderAddr string, proposal []byte) ([]byte, error) {
		return Client(h, leaderAddr).Exchange(ctx, pathPropose, "application/cbor", proposal, api.MaxBody)
	}
}
