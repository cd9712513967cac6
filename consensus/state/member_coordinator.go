package state

import (
	"slices"
	"time"

	"redflag/api"
)

// maxAssigned is the maximum number of regions in one AssignCoordinators entry.
const maxAssigned = 1000

// AssignCoordinators creates or renews leases of region coordinators, one record
// each.
type AssignCoordinators struct {
	Leases []CoordinatorLease `cbor:"1,keyasint"`
}

// CoordinatorLease makes a node the coordinator of a region for a while. While
// another node holds a valid lease it is refused, unless HandOver is set.
type CoordinatorLease struct {
	Region string        `cbor:"1,keyasint"`
	Node   string        `cbor:"2,keyasint"`
	For    time.Duration `cbor:"3,keyasint"`
	// HandOver replaces a coordinator that is alive, because the policy prefers
	// another node.
	HandOver bool `cbor:"4,keyasint,omitempty"`
}

func (AssignCoordinators) entryType() EntryType { return TypeAssignCoordinators }

func (e AssignCoordinators) apply(t *tx) []*api.Error {
	if n := len(e.Leases); n == 0 || n > maxAssigned {
		return singleResult(api.Errorf(api.CodeInvalid, "an entry assigns 1 to %d regions, not %d", maxAssigned, n))
	}
	out := make([]*api.Error, len(e.Leases))
	for i, l := range e.Leases {
		out[i] = l.assign(t)
	}
	return out
}

func (l CoordinatorLease) assign(t *tx) *api.Error {
	if err := checkID("region", l.Region); err != nil {
		return toAPIError(err)
	}
	if l.For <= 0 {
		return api.Errorf(api.CodeInvalid, "a lease of %s is out of range", l.For)
	}
	if !t.get(idKey(keyNode, l.Node), &api.Node{}) {
		return api.Errorf(api.CodeNotFound, "there is no node %.128q", l.Node)
	}
	x := t.machine.index
	row := x.coordinators[l.Region]
	if row.Node != l.Node {
		if row.Node != "" && t.now.Before(row.Until) && !l.HandOver {
			return api.Errorf(api.CodeConflict, "node %s coordinates region %s until its lease ends", row.Node, l.Region)
		}
		row = api.Coordinator{Region: l.Region, Node: l.Node, Since: t.now, Changes: row.Changes + 1}
	}
	row.Until = t.now.Add(l.For)
	t.put(idKey(keyCoordinator, l.Region), row)
	x.coordinators[l.Region] = row
	return nil
}

// dropCoordinatorLeases ends a node's role as the coordinator of any region. It is called when the node leaves the cluster.
func (t *tx) dropCoordinatorLeases(node string) {
	x := t.machine.index
	for region, row := range x.coordinators {
		if row.Node == node {
			t.delete(idKey(keyCoordinator, region))
			delete(x.coordinators, region)
		}
	}
}

// Coordinator returns the last coordinator of a region. Its lease may have expired.
func (m *Machine) Coordinator(region string) (api.Coordinator, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	row, ok := m.index.coordinators[region]
	return row, ok && !m.closed
}

// Regions returns the names of all regions with nodes or agents, sorted.
func (m *Machine) Regions() []string {
	names := map[string]bool{}
	for _, n := range m.Nodes() {
		names[n.Region] = true
	}
	m.mu.RLock()
	for name, agents := range m.index.byRegion {
		names[name] = names[name] || !agents.IsEmpty()
	}
	m.mu.RUnlock()
	out := make([]string, 0, len(names))
	for name, has := range names {
		if has {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out
}
