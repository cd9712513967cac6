package nodes

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"redflag/internal/telemetry"
	"redflag/regions/gossip"
)

// Request is a request to the mesh ports of all other nodes.
type Request struct {
	// Path is the route of the request.
	Path string
	// Body is sent as JSON with POST; nil sends GET.
	Body any
	// Within is the time in which the nodes must answer, CallTimeout by default.
	Within time.Duration
}

// Answer is the answer of one node.
type Answer[T any] struct {
	ID    string // of the node
	Value T
	// At is the middle between request and answer, by this node's clock.
	At time.Time
}

// Ask sends a request to all other living nodes concurrently, and returns their answers,
// sorted by node ID. Nodes that do not answer in time are left out: for a listing it is
// better to miss the data of one node than to wait.
func Ask[T any](ctx context.Context, n *Nodes, r Request) []Answer[T] {
	method := http.MethodGet
	if r.Body != nil {
		method = http.MethodPost
	}
	var mu sync.Mutex
	var answers []Answer[T]
	n.eachOther(ctx, cmp.Or(r.Within, CallTimeout), func(ctx context.Context, m gossip.Member) {
		a, began := Answer[T]{ID: m.ID}, time.Now()
		if err := n.Client(m.MeshAddr).Do(ctx, method, r.Path, r.Body, &a.Value); err != nil {
			telemetry.For(ctx, n.log).Debug("node not answering", "other", m.ID, "path", r.Path, telemetry.KeyError, err)
			return
		}
		a.At = began.Add(time.Since(began) / 2)
		mu.Lock()
		defer mu.Unlock()
		answers = append(answers, a)
	})
	slices.SortFunc(answers, func(a, b Answer[T]) int { return cmp.Compare(a.ID, b.ID) })
	return answers
}

// eachOther calls f concurrently for every other living node, and waits for all calls.
func (n *Nodes) eachOther(ctx context.Context, limit time.Duration, f func(context.Context, gossip.Member)) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var wg sync.WaitGroup
	for _, m := range n.gossip.Members() {
		if m.Alive && m.ID != n.replica.ID {
			wg.Go(func() { f(ctx, m) })
		}
	}
	wg.Wait()
}
