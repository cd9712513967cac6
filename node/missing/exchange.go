package missing

import (
	"context"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/wire/bringproto"
	"redflag/node/nodes"
	"redflag/node/replica"
)

// A node asks the others about the files that it lacks. If none has a file, each of them asks its own machines, because
// the machine that has the file may poll any node.

const (
	pathExchange = "/v1/mesh/missing"
	// exchangeTime is how long another node may take to answer.
	exchangeTime = 5 * time.Second
	// absentTime is how long a file must be missing before a node that is down no longer counts: it may be restarting.
	absentTime = 10 * time.Second

	// The time between two exchanges is busyPause while a file may come, waitPause while a machine waits, and else idlePause.
	// Each file adds pausePerFile.
	busyPause    = time.Second
	waitPause    = 15 * time.Second
	idlePause    = time.Hour
	pausePerFile = 5 * time.Millisecond
)

// question has the files that a node lacks, by key.
type question map[string]lack

// lack is what the asking node knows about a file: see wanted.
type lack struct {
	Confirmed bool `json:"confirmed,omitempty"`
	Gone      bool `json:"gone,omitempty"`
}

// reply has the supply of each file of a question, unless there is none.
type reply map[string]supply

// question returns what to ask the other nodes.
func (b *board) question() question {
	q := question{}
	for key, w := range b.files {
		if w.elsewhere != atNode {
			q[key] = lack{Confirmed: !w.confirmed.IsZero(), Gone: w.gone}
		}
	}
	return q
}

// exchangePause returns the time between two exchanges.
func (b *board) exchangePause(now time.Time) time.Duration {
	pause := idlePause
	for _, m := range b.waiters {
		if now.Sub(m.last) < askingTime {
			pause = waitPause
		}
	}
	for _, w := range b.files {
		if w.elsewhere != atNode && (b.young(w, now) || b.offered(w)) {
			pause = busyPause
		}
	}
	return pause + time.Duration(len(b.files))*pausePerFile
}

// replies is the outcome of one exchange.
type replies struct {
	began  time.Time
	byNode []nodes.Answer[reply] // sorted by node
	// complete says that all living nodes have answered, and that this node is not cut off. absent says that a node is down.
	complete, absent bool
}

// merge takes the replies to a question. It returns the files of which it is now certain that no node has them.
func (b *board) merge(q question, r replies) (confirmed []*wanted) {
	for key := range q {
		w := b.files[key]
		if w == nil {
			continue
		}
		w.compared = r.began
		w.elsewhere = noSupply
		for _, a := range r.byNode {
			if a.Value[key] > w.elsewhere {
				w.elsewhere = a.Value[key]
				w.by = a.ID
			}
		}
		switch {
		case w.elsewhere == atNode:
			w.confirmed = time.Time{}
			w.holders = nil
		case !w.confirmed.IsZero(), !r.complete:
		case !r.absent || r.began.Sub(w.noticed) >= absentTime:
			w.confirmed = r.began
			confirmed = append(confirmed, w)
		}
	}
	if len(confirmed) > 0 {
		b.searchAnew(r.began)
	}
	return confirmed
}

// exchange asks the other nodes. Nodes that fetch on demand are spared, as they are for all other files.
func (s *Search) exchange(ctx context.Context, q question) {
	r := replies{began: time.Now(), complete: s.cfg.Replica.Cluster.Stale() <= replica.MaxStale}
	r.byNode = nodes.Ask[reply](ctx, s.cfg.Nodes, nodes.Request{Path: pathExchange, Body: q, Within: exchangeTime, Ahead: true, Quiet: true})
	silent := nodes.Silent(s.cfg.Nodes, r.byNode)
	for _, n := range s.cfg.Nodes.All() {
		switch {
		case !slices.Contains(silent, n.ID), s.cfg.Nodes.OnDemand(n.ID):
		case n.Alive:
			r.complete = false
		default:
			r.absent = true
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.board.merge(q, r) {
		s.log.Warn("no node has a file, asking the machines", "file", w.Name, "artifact", w.Artifact, "version", w.Version)
	}
}

// MeshExchange answers the question of another node.
func (s *Search) MeshExchange(_ *http.Request, q question) (any, error) {
	if len(q) > bringproto.MaxKeys {
		return nil, api.Errorf(api.CodeInvalid, "the question names %d files, and the limit is %d", len(q), bringproto.MaxKeys)
	}
	out, files := reply{}, s.catalog.current()
	for key, theirs := range q {
		k, known := files[key]
		switch {
		case !known:
		case k.keeper.Has(k.File):
			out[key] = atNode
		case theirs.Confirmed:
			s.add(k, theirs.Gone)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range q {
		if w := s.board.files[key]; w != nil && s.board.supplyHere(w) > out[key] {
			out[key] = s.board.supplyHere(w)
		}
	}
	return out, nil
}
