package nodes

import (
	"context"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/telemetry"
)

// choice says why the agent sends its requests to another node than before.
type choice struct {
	node      api.NodeAddr
	previous  string // node ID; empty for the first choice
	reason    string
	err       error         // why the previous node failed
	roundTrip time.Duration // 0 if unknown
}

// The reasons of a choice, as operators read them in the log.
const (
	reasonFirst      = "first node that answered"
	reasonFailed     = "previous node failed"
	reasonCutOff     = "previous node is cut off"
	reasonOverloaded = "previous node is overloaded"
	reasonListed     = "first poll listed the nodes"
	reasonRemoved    = "previous node is no longer listed"
	reasonRegion     = "node is in the agent's region"
	reasonNearer     = "node has a shorter round trip"
)

// succeeded records that n answered a request, and makes it the preferred node. It
// returns the choice if another node was used before.
func (l *List) succeeded(n api.NodeAddr) (c choice, changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.penaltyLocked(n) != penaltyCutOff { // such a node answers most requests
		l.answeredLocked(n)
	}
	if n.ID != l.used.ID {
		c, changed = l.choiceLocked(n), true
	}
	l.preferred, l.used = n.ID, n
	return c, changed
}

func (l *List) choiceLocked(n api.NodeAddr) choice {
	c := choice{node: n, previous: l.used.ID, roundTrip: l.distancesLocked()[n.ID]}
	listed := slices.ContainsFunc(l.allLocked(), func(o api.NodeAddr) bool { return o.ID == l.used.ID })
	switch failure := l.breakers[l.used.Addr]; {
	case l.used.ID == "":
		c.reason = reasonFirst
	case failure != nil && failure.cutOff:
		c.reason = reasonCutOff
	case failure != nil:
		c.reason, c.err = reasonFailed, failure.err
	case l.preferred == "":
		c.reason = reasonOverloaded
	case l.used.ID == l.used.Addr: // from the configuration, which names no IDs
		c.reason = reasonListed
	case !listed:
		c.reason = reasonRemoved
	case n.Region == l.region && l.used.Region != l.region:
		c.reason = reasonRegion
	default:
		c.reason = reasonNearer
	}
	return c
}

func (m *Client) logChoice(ctx context.Context, c choice) {
	facts := []any{telemetry.KeyNode, c.node.ID, "node_region", c.node.Region, "reason", c.reason, "previous_node", c.previous}
	if c.roundTrip > 0 {
		facts = append(facts, "round_trip", c.roundTrip.Round(100*time.Microsecond).String())
	}
	if c.err != nil {
		facts = append(facts, telemetry.KeyError, c.err)
	}
	telemetry.For(ctx, m.log).Info("node chosen", facts...)
}
