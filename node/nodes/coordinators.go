package nodes

import (
	"cmp"
	"context"
	"maps"
	"math"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/node/web"
	"redflag/regions/gossip"
)

const (
	// coordinateEvery is how often the leader checks the coordinators of all regions, at most.
	coordinateEvery = time.Second
	// loadMargin is how much lower the load of another node must be before it becomes
	// the coordinator, in percent of the poll budget. It prevents flapping.
	loadMargin = 25
)

// KeepCoordinators assigns a coordinator to each region by the region's policy, until
// ctx ends. Only the leader may run it. When a coordinator has been silent for too long,
// the region gets another one.
func (n *Nodes) KeepCoordinators(ctx context.Context) {
	seen := lastSeen{}
	for round := range backoff.Rounds(ctx, coordinateEvery, n.replica.Cluster.Changes(), n.gossip.Changes()) {
		if due := n.assignCoordinators(ctx, seen); due || len(seen) > 0 {
			round.Again()
		}
	}
}

// lastSeen has, for each region whose coordinator is dead, the time at which this leader has noticed that.
type lastSeen map[string]time.Time

// left returns how long a region keeps its coordinator. Gossip has taken its own time to declare
// a node dead, so half of the lease counts as spent by then.
func (s lastSeen) left(region string, alive bool, lease time.Duration) time.Duration {
	if alive {
		delete(s, region)
		return lease
	}
	if _, ok := s[region]; !ok {
		s[region] = time.Now()
	}
	return lease/2 - time.Since(s[region])
}

// assignCoordinators proposes the leases that are due, and reports whether there were any.
func (n *Nodes) assignCoordinators(ctx context.Context, seen lastSeen) (due bool) {
	e := state.AssignCoordinators{Leases: n.coordinatorLeases(ctx, seen)}
	if len(e.Leases) == 0 {
		return false
	}
	before := map[string]string{}
	for _, l := range e.Leases {
		c, _ := n.replica.State().Coordinator(l.Region)
		before[l.Region] = c.Node
	}
	result, err := n.replica.Cluster.Propose(ctx, state.TypeAssignCoordinators, e)
	if err != nil {
		n.log.Debug("coordinators not assigned", telemetry.KeyError, err)
		return true
	}
	for i, l := range e.Leases {
		if i < len(result.Errors) && result.Errors[i] == nil && before[l.Region] != l.Node {
			n.log.Info("coordinator assigned", "of_region", l.Region, "coordinator", l.Node, "before", before[l.Region], "handed_over", l.HandOver)
		}
	}
	return true
}

// coordinatorLeases returns the leases to propose now, nil if none is due. If one is due,
// the leases of all regions are renewed in the same log entry.
func (n *Nodes) coordinatorLeases(ctx context.Context, seen lastSeen) []state.CoordinatorLease {
	members, enrolled := n.gossip.Members(), map[string]bool{}
	for _, m := range n.replica.State().Nodes() {
		enrolled[m.ID] = true
	}
	members = slices.DeleteFunc(members, func(m gossip.Member) bool { return !enrolled[m.ID] })
	now, due := n.replica.LeaderTime(), false
	regions := n.replica.State().Regions()
	maps.DeleteFunc(seen, func(region string, _ time.Time) bool { return !slices.Contains(regions, region) })
	var leases []state.CoordinatorLease
	for _, region := range regions {
		s := n.replica.State().SettingsFor(api.SettingsTarget{Region: region})
		held, _ := n.replica.State().Coordinator(region)
		l := state.CoordinatorLease{Region: region, For: s.Duration(api.SettingCoordinatorLease)}
		l.Node = n.chooseFor(ctx, region, s.Get(api.SettingCoordinator), held.Node, members)
		alive := isAlive(held.Node, members)
		l.HandOver = held.Node != l.Node && alive
		left := held.Until.Sub(now)
		if held.Node != "" {
			left = max(left, seen.left(region, alive, l.For))
		}
		switch {
		case l.Node == "", held.Node != l.Node && left > 0 && !l.HandOver:
			continue // no node is alive, or the lease of the silent coordinator has not expired
		case held.Node != l.Node, left <= l.For/2, left > l.For+coordinateEvery: // new, due, or longer than the setting
			due = true
		}
		leases = append(leases, l)
	}
	if !due {
		return nil
	}
	return leases
}

// chooseCoordinator returns the ID of the living node that the policy selects for a
// region, empty for none. held is the present coordinator: it remains if no other node
// is clearly better. far is the distance of nodes from the region.
func chooseCoordinator(region, policy, held string, members []gossip.Member, far map[string]time.Duration) string {
	pinned, _ := api.PoolPinned(policy)
	rank := func(m gossip.Member) int {
		switch {
		case m.ID == pinned:
			return 0
		case m.Region == region:
			return 1
		}
		return 2
	}
	load := func(m gossip.Member) int {
		if policy != api.PoolLeastLoaded || m.Region != region {
			return 0
		}
		return m.Load
	}
	distance := func(m gossip.Member) time.Duration {
		if d, known := far[m.ID]; known && m.Region != region {
			return d
		}
		if m.Region == region {
			return 0
		}
		return math.MaxInt64
	}
	living := slices.DeleteFunc(slices.Clone(members), func(m gossip.Member) bool { return !m.Alive })
	if len(living) == 0 {
		return ""
	}
	best := slices.MinFunc(living, func(a, b gossip.Member) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(load(a), load(b)),
			cmp.Compare(distance(a), distance(b)), cmp.Compare(a.ID, b.ID))
	})
	for _, m := range living {
		if m.ID == held && rank(m) == rank(best) && load(m)-load(best) < loadMargin {
			return held
		}
	}
	return best.ID
}

// coordinator returns the coordinator of a region; ok is false if its lease has expired.
func (n *Nodes) coordinator(region string) (c api.Coordinator, ok bool) {
	c, ok = n.replica.State().Coordinator(region)
	now := n.replica.LeaderTime()
	if !ok || now.IsZero() {
		return c, false
	}
	// Each message of the leader renews the lease.
	lease := n.replica.State().SettingsFor(api.SettingsTarget{Region: region}).Duration(api.SettingCoordinatorLease)
	c.Until = now.Add(lease - n.replica.Cluster.LeaderOverdue())
	return c, now.Before(c.Until)
}

// ActingCoordinator returns the ID of the node that fetches payloads for a region now:
// the coordinator or, if its lease has expired, the living node of the region with the
// lowest ID. So regions continue to receive payloads while the cluster has no leader.
func (n *Nodes) ActingCoordinator(region string, members []gossip.Member) string {
	if c, ok := n.coordinator(region); ok {
		return c.Node
	}
	lowest := ""
	for _, m := range members {
		if m.Alive && m.Region == region && (lowest == "" || m.ID < lowest) {
			lowest = m.ID
		}
	}
	return lowest
}

// Regions lists the regions with their coordinators and policies.
func (n *Nodes) Regions(*http.Request) (any, error) {
	nodes, agents, members := n.All(), n.replica.CountAgents(api.Selector{All: true}), n.gossip.Members()
	out := []api.Region{}
	for _, name := range n.replica.State().Regions() {
		s := n.replica.State().SettingsFor(api.SettingsTarget{Region: name})
		r := api.Region{
			Name: name, Agents: agents[name], Policy: s.Get(api.SettingCoordinator),
			Lease: api.Duration(s.Duration(api.SettingCoordinatorLease)), Acting: n.ActingCoordinator(name, members),
		}
		for _, m := range nodes {
			if m.Region == name {
				r.Nodes++
				r.Alive += web.Btoi(m.Alive)
			}
		}
		if c, ok := n.coordinator(name); ok {
			r.Coordinator = &c
			node, _ := n.replica.State().Node(c.Node)
			r.StandIn = node.Region != name
		}
		out = append(out, r)
	}
	return out, nil
}
