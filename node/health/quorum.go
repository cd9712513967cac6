package health

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"redflag/api"
	"redflag/node/web"
)

// quorum counts the voters as one node sees them.
type quorum struct {
	voters, alive int
	silent        []string // the IDs of the voters that are not alive
}

func quorumOf(voters int, nodes []api.Node) quorum {
	q := quorum{voters: voters}
	for _, n := range nodes {
		switch {
		case n.Voter && n.Alive:
			q.alive++
		case n.Voter:
			q.silent = append(q.silent, n.ID)
		}
	}
	return q
}

// needed returns the number of voters that a change needs.
func (q quorum) needed() int { return q.voters/2 + 1 }

func (q quorum) lost() bool { return q.voters > 0 && q.alive < q.needed() }

// fragile reports whether the next failure ends the quorum. A single voter does not count: nobody expects it to
// survive a failure.
func (q quorum) fragile() bool { return q.voters > 1 && q.alive <= q.needed() }

// loss describes a lost quorum. A node cannot tell dead voters from a broken link.
func (q quorum) loss() string {
	return fmt.Sprintf("the quorum is lost, or this node is cut off: it reaches %d of %d voters, and needs %d", q.alive, q.voters, q.needed())
}

// warning is the finding for a fragile quorum.
func (q quorum) warning() Finding {
	detail := fmt.Sprintf("%d of %d voters are alive: if one more fails, the cluster loses its quorum and accepts no changes", q.alive, q.voters)
	if len(q.silent) == 0 {
		return Warn(detail, "add a third voter, or restart the node that joined the cluster later with --non-voter")
	}
	return Warn(detail, fmt.Sprintf("start %s again; remove a voter that is lost for good, and replace it if fewer than three remain: redflag nodes remove %s",
		strings.Join(q.silent, " and "), q.silent[0]))
}

// ExplainLostQuorum wraps a handler of the operators' API. If the handler is unavailable while this node has no
// quorum, the error names that cause, and what to do about it.
func (mon *Monitor) ExplainLostQuorum(h web.Handler) web.Handler {
	return func(r *http.Request) (any, error) {
		out, err := h(r)
		refusal, ok := errors.AsType[*api.Error](err)
		if !ok || refusal.Code != api.CodeUnavailable || mon.replica.Cluster.HasLeader() {
			return out, err
		}
		q := quorumOf(len(mon.replica.Cluster.Status().Voters), mon.nodes.All())
		if !q.lost() {
			return out, err
		}
		return nil, api.Errorf(api.CodeUnavailable, "%s; %s", refusal.Message, q.loss()).
			WithHint("start the voters that redflag nodes shows as silent, or repair the network to them; " +
				"only if they are lost for good, stop a remaining node, and run on its server: redflag node recover")
	}
}
