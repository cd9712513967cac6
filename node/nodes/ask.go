package nodes

import (
	"cmp"
	"context"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/node/access"
	"redflag/node/web"
	"redflag/regions/gossip"
)

// Request is a request to the mesh ports of all other nodes.
type Request struct {
	// Path is the route of the request.
	Path string
	// Body is sent as JSON with POST; nil sends GET.
	Body any
	// Within is the time in which a node must answer, CallTimeout by default. A distant node also gets
	// the time that its round trips take.
	Within time.Duration
	// Region limits the request to the nodes of one region, and needs Quiet; "" for all.
	Region string
	// Only limits the request to some nodes, and needs Quiet too; nil for all.
	Only []string
	// Ahead leaves out the nodes that fetch on demand.
	Ahead bool
	// Quiet leaves out the warning about missing answers, for callers that handle them in their own way.
	Quiet bool
}

// Answer is the answer of one node.
type Answer[T any] struct {
	ID    string // of the node
	Value T
	// At is the middle between request and answer, by this node's clock. Connecting does not count.
	At time.Time
}

const (
	// coldTrips is how many round trips a request needs without an open connection, which idle nodes do not
	// have: TCP, TLS and the request.
	coldTrips = 3
	// roundTrips adds two for a long answer.
	roundTrips = coldTrips + 2
	// maxRTT limits the estimate of a round trip, which rests on claims of other nodes. It also stands in
	// for a missing estimate: gossip measures no round trip above one second.
	maxRTT = 2 * time.Second
)

// travel returns the time that round trips to a node take. rtt is 0 if it is unknown.
func travel(trips int, rtt time.Duration) time.Duration {
	return time.Duration(trips) * min(cmp.Or(rtt, maxRTT), maxRTT)
}

// Ask sends a request to all other live nodes concurrently, and returns their answers, sorted by node ID.
// If ctx belongs to a request, the response to that request warns about the nodes that have not answered.
func Ask[T any](ctx context.Context, n *Nodes, r Request) []Answer[T] {
	others := slices.DeleteFunc(n.AliveByID(), func(m gossip.Member) bool {
		return m.ID == n.replica.ID || r.Region != "" && m.Region != r.Region || r.Only != nil && !slices.Contains(r.Only, m.ID) || r.Ahead && n.OnDemand(m.ID)
	})
	trips := coldTrips // periodic work must keep its pace, and copes with missing answers
	if access.OperatorOf(ctx).ID != "" {
		trips = roundTrips
	}
	answers := askEach[T](ctx, n, others, r, trips)
	if silent := slices.DeleteFunc(Silent(n, answers), func(id string) bool { return r.Ahead && n.OnDemand(id) }); len(silent) > 0 && !r.Quiet {
		web.Warn(ctx, "no answer from "+strings.Join(silent, ", ")+", so agents and figures may be missing: see redflag nodes")
		for _, m := range others {
			if m.Version != n.replica.Version && slices.Contains(silent, m.ID) {
				web.Warn(ctx, m.ID+" runs another version, which may not know this request: finish the upgrade")
			}
		}
	}
	return answers
}

// Silent returns the IDs of the other nodes of the cluster that are missing from answers.
func Silent[T any](n *Nodes, answers []Answer[T]) []string {
	silent := []string{}
	for _, m := range n.replica.State().Nodes() {
		if m.ID != n.replica.ID && !slices.ContainsFunc(answers, func(a Answer[T]) bool { return a.ID == m.ID }) {
			silent = append(silent, m.ID)
		}
	}
	return silent
}

// askEach returns the answers that arrive in time, in the order of members.
func askEach[T any](ctx context.Context, n *Nodes, members []gossip.Member, r Request, trips int) []Answer[T] {
	method := http.MethodGet
	if r.Body != nil {
		method = http.MethodPost
	}
	answers := make([]Answer[T], len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.Within, CallTimeout)+travel(trips, m.RTT))
			defer cancel()
			a, began := &answers[i], time.Now()
			ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { began = time.Now() }})
			// Unlike n.Client, this one leaves out no field: a node that does not know a filter must not answer.
			exact := api.Client{Servers: []string{"https://" + m.MeshAddr}, HTTP: n.http}
			if err := exact.Do(ctx, method, r.Path, r.Body, &a.Value); err != nil {
				telemetry.For(ctx, n.log).Debug("node not answering", "other", m.ID, "path", r.Path, telemetry.KeyError, err)
				return
			}
			a.ID, a.At = m.ID, began.Add(time.Since(began)/2)
		})
	}
	wg.Wait()
	return slices.DeleteFunc(answers, func(a Answer[T]) bool { return a.ID == "" })
}
