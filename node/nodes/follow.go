package nodes

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/node/longpoll"
	"redflag/regions/gossip"
)

const (
	// followEvery is how often Follow compares, at most, the nodes that it follows with those that live.
	followEvery = time.Second
	// After a failure, Follow pauses. The pause doubles from firstRetry to lastRetry while failures
	// follow each other.
	firstRetry = time.Second
	lastRetry  = time.Minute
)

// process is one run of a node's program.
type process struct {
	id, addr string
	started  int64
}

// others returns the other nodes of the cluster that live, sorted by ID.
func (n *Nodes) others() []gossip.Member {
	return slices.DeleteFunc(n.AliveByID(), func(m gossip.Member) bool {
		_, enrolled := n.replica.State().Node(m.ID)
		return m.ID == n.replica.ID || !enrolled
	})
}

// processes returns the processes of others.
func (n *Nodes) processes() (out []process) {
	for _, m := range n.others() {
		out = append(out, process{m.ID, m.MeshAddr, m.Started})
	}
	return out
}

// Follow runs f for each other living node until ctx ends, and again after f has failed. The context of f ends
// when its node is lost, removed, restarted or moved, because a request that the node holds would never notice.
// The client has no timeout.
func (n *Nodes) Follow(ctx context.Context, f func(ctx context.Context, id string, client *api.Client) error) {
	var wg sync.WaitGroup
	defer wg.Wait()
	running := map[process]func(){}
	for range n.Rounds(ctx, followEvery) {
		living := n.processes()
		for p, stop := range running {
			if !slices.Contains(living, p) {
				stop()
				delete(running, p)
			}
		}
		for _, p := range living {
			if running[p] != nil {
				continue
			}
			following, cancel := context.WithCancel(ctx)
			done := make(chan struct{})
			running[p] = func() { cancel(); <-done }
			wg.Go(func() {
				defer close(done)
				n.follow(following, p, f)
			})
		}
	}
}

func (n *Nodes) follow(ctx context.Context, p process, f func(context.Context, string, *api.Client) error) {
	client := Client(&http.Client{Transport: n.http.Transport}, p.addr)
	for pause := firstRetry; ; pause = min(2*pause, lastRetry) {
		began := time.Now()
		err := f(ctx, p.id, client)
		if ctx.Err() != nil {
			return
		}
		n.log.Debug("node not answering", "other", p.id, telemetry.KeyError, err)
		n.gossip.Doubt(p.id)
		if time.Since(began) > lastRetry {
			pause = firstRetry
		}
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
}

// Watched has the present answer of each other node on a route that longpoll.Changed serves. It replaces asking
// them by a timer, and is safe for concurrent use.
type Watched[T any] struct {
	nodes *Nodes
	// Stop ends the requests.
	Stop func()

	mu      sync.Mutex
	answers map[string]Answer[T] // by node ID
	tried   map[string]bool      // the nodes that have answered or failed
	awaited map[string]bool      // the nodes that have had the time for that
}

// Watch follows a route of all other nodes until Stop is called. pause is the least time between two requests to
// a node.
func Watch[T any](ctx context.Context, n *Nodes, route string, pause func() time.Duration) *Watched[T] {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	w := &Watched[T]{nodes: n, Stop: func() { cancel(); wg.Wait() }, answers: map[string]Answer[T]{}, tried: map[string]bool{}, awaited: map[string]bool{}}
	wg.Go(func() {
		n.Follow(ctx, func(ctx context.Context, id string, client *api.Client) (err error) {
			defer w.set(id, nil)
			for have := json.RawMessage(nil); ; backoff.Sleep(ctx, pause()) {
				var value T
				if have, err = longpoll.Next(ctx, client, route, have); err != nil {
					return err
				}
				if err := json.Unmarshal(have, &value); err != nil {
					return err
				}
				w.set(id, &value)
			}
		})
	})
	return w
}

// set stores the answer of a node; nil says that it does not answer.
func (w *Watched[T]) set(id string, value *T) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tried[id] = true
	if delete(w.answers, id); value != nil {
		w.answers[id] = Answer[T]{ID: id, Value: *value, At: time.Now()}
	}
}

// Answers returns the answers of the nodes that answer, sorted by node ID. It waits once for each node that is new,
// as long as Ask would. complete is false while a living node has neither answered nor failed. The caller must not
// change the values.
func (w *Watched[T]) Answers(ctx context.Context) (answers []Answer[T], complete bool) {
	began, living := time.Now(), w.nodes.others()
	w.mu.Lock()
	defer w.mu.Unlock()
	complete = true
	for _, m := range living {
		for !w.tried[m.ID] && !w.awaited[m.ID] && ctx.Err() == nil && time.Since(began) < CallTimeout+travel(coldTrips, m.RTT) {
			w.mu.Unlock()
			backoff.Sleep(ctx, CallTimeout/50)
			w.mu.Lock()
		}
		w.awaited[m.ID], complete = true, complete && w.tried[m.ID]
	}
	return slices.SortedFunc(maps.Values(w.answers), func(a, b Answer[T]) int { return cmp.Compare(a.ID, b.ID) }), complete
}
