package events

import (
	"maps"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
)

// nodeWatch holds the time since which each lost node has been down.
type nodeWatch map[string]time.Time

// find returns the findings about lost nodes, except for those that the event of their region stands for.
func (w *nodeWatch) find(st *state.Machine, nodes []api.Node, cutOff regionWatch, now time.Time) []state.Finding {
	var out []state.Finding
	next := nodeWatch{}
	for _, n := range nodes {
		if n.Alive {
			continue
		}
		since, ok := (*w)[n.ID]
		_, withRegion := cutOff[n.Region]
		if !ok || (withRegion && IsUnresolved(st, api.EventRegionSilent, n.Region)) { // after a cut, agents may be back before their node
			since = now
		}
		next[n.ID] = since
		if (!withRegion && now.Sub(since) >= st.Settings().Duration(api.SettingNodeLostAfter)) || IsUnresolved(st, api.EventNodeLost, n.ID) {
			out = append(out, finding(api.EventNodeLost, n.ID, api.SeverityCritical))
		}
	}
	*w = next
	return out
}

// Expiring is a kind of thing that expires. It is the first part of an event's subject.
type Expiring string

// The things that expire.
const (
	ExpiringCA       Expiring = "ca"
	ExpiringNode     Expiring = "node" // the node's certificate
	ExpiringOperator Expiring = "operator"
	ExpiringMetadata Expiring = "metadata"
)

// Expiry returns the findings for something that expires soon. If urgent is set, it adds a critical finding
// to the warning, because somebody may have acknowledged the warning weeks ago.
func Expiry(what Expiring, name string, at time.Time, urgent bool) []state.Finding {
	near := finding(api.EventExpiryNear, string(what)+"/"+name, api.SeverityWarning)
	near.Time = at
	if !urgent {
		return []state.Finding{near}
	}
	due := near
	due.Kind, due.Severity = api.EventExpiryDue, api.SeverityCritical
	return []state.Finding{near, due}
}

// Unhealthy returns the finding for a health check that is critical.
func Unhealthy(node, check string) state.Finding {
	return finding(api.EventNodeUnhealthy, node+"/"+check, api.SeverityCritical)
}

// ownKinds lists the kinds of events that each node finds by itself.
var ownKinds = []api.EventKind{api.EventNodeUnhealthy, api.EventExpiryNear, api.EventExpiryDue, api.EventFileMissing}

// maxOwn limits the findings that the leader accepts from one node.
const maxOwn = 200

// findOwn returns what the nodes have found. A node may report on itself and on the cluster, but
// not on another node. The events of a node that has not answered stay as they are.
func findOwn(st *state.Machine, seen observations) []state.Finding {
	var out []state.Finding
	for _, node := range slices.Sorted(maps.Keys(seen)) {
		own := seen[node].Own
		for _, f := range own[:min(len(own), maxOwn)] {
			if of := nodeOf(f.EventKey); slices.Contains(ownKinds, f.Kind) && f.Severity != api.SeverityInfo && (of == "" || of == node) {
				out = append(out, state.Finding{EventKey: f.EventKey, Severity: f.Severity, Time: f.Time, Action: f.Action, Part: f.Part})
			}
		}
	}
	for _, e := range st.UnresolvedEvents() {
		_, answered := seen[nodeOf(e.EventKey)]
		if _, enrolled := st.Node(nodeOf(e.EventKey)); slices.Contains(ownKinds, e.Kind) && enrolled && !answered {
			out = append(out, e.Finding)
		}
	}
	return out
}

// nodeOf returns the node that an event of ownKinds is about, or "" if it is about the cluster.
func nodeOf(key state.EventKey) string {
	switch first, second, _ := strings.Cut(key.Subject, "/"); {
	case key.Kind == api.EventNodeUnhealthy:
		return first
	case key.Kind == api.EventFileMissing:
		return ""
	case Expiring(first) == ExpiringNode:
		return second
	}
	return ""
}
