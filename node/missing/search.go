package missing

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/net/ratelimits"
	"redflag/internal/wire/bringproto"
	"redflag/node/nodes"
	"redflag/node/replica"
)

const (
	// lookInterval is the time between two looks at the board while a file may come, and restInterval otherwise.
	lookInterval = 500 * time.Millisecond
	restInterval = 15 * time.Second
	// Machines get two of their poll intervals to offer a file, but at least leastPatience and at most mostPatience.
	leastPatience = 30 * time.Second
	mostPatience  = 10 * time.Minute
)

// Config configures a Search. Every field is required.
type Config struct {
	Replica    *replica.Replica
	Nodes      *nodes.Nodes
	RateLimits ratelimits.RateLimits
	Logger     hclog.Logger
}

// Search is the part of a node that looks for missing files. It is safe for concurrent use.
type Search struct {
	cfg     Config
	log     hclog.Logger
	catalog catalog
	changed backoff.Signal // a file was added, or a machine has offered one
	busy    atomic.Bool    // the board has files; polls need no lock otherwise

	mu        sync.Mutex
	board     *board
	partial   partial
	receiving bool
}

// New returns a Search. The caller must call Keep for each Keeper, and then Run.
func New(cfg Config) *Search {
	s := &Search{cfg: cfg, log: cfg.Logger.Named("missing"), board: newBoard(cfg.Replica.ID)}
	s.board.patience = leastPatience
	return s
}

// Keep adds the files of keepers to those that may be searched.
func (s *Search) Keep(keepers ...Keeper) {
	s.catalog.mu.Lock()
	defer s.catalog.mu.Unlock()
	s.catalog.keepers = append(s.catalog.keepers, keepers...)
}

// Lacks says that this node cannot fetch the file with a hash: the info hash of a payload, or else the SHA-256. gone says
// that it has no upstream source, or that this has deleted it. Lacks ignores a file that no Keeper names.
func (s *Search) Lacks(hash string, gone bool) {
	key := bringproto.Key(hash)
	s.mu.Lock()
	w := s.board.files[key]
	if w != nil {
		w.gone = w.gone || gone
	}
	s.mu.Unlock()
	if w != nil {
		return
	}
	if k, known := s.catalog.current()[key]; known && !k.keeper.Has(k.File) {
		s.add(k, gone)
	}
}

func (s *Search) add(k kept, gone bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.board.add(k, gone, time.Now())
	s.busy.Store(true)
	s.changed.Notify()
}

// Arrives says that a file arrives after all. That ends the search for it.
func (s *Search) Arrives(hash string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.board.files, bringproto.Key(hash))
}

// Place is what the other nodes have said about a file that this one lacks.
type Place int

// The places.
const (
	Unknown   Place = iota
	Elsewhere       // another node has it
	Nowhere         // no living node has it
)

// Where returns the place of the file with a hash.
func (s *Search) Where(hash string) Place {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch w := s.board.files[bringproto.Key(hash)]; {
	case w == nil:
		return Unknown
	case w.elsewhere == atNode:
		return Elsewhere
	case w.confirmed.IsZero():
		return Unknown
	}
	return Nowhere
}

// Polled adds to the answer for a machine whose next poll is overdue at until. It reports whether that poll should come soon.
func (s *Search) Polled(agent string, until time.Time, resp *api.PollResponse) (soon bool) {
	if !s.busy.Load() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	hasTurn, soon := s.board.polled(agent, until, time.Now())
	resp.Search = s.board.search
	resp.Bring = hasTurn && !s.receiving
	return soon || resp.Bring
}

// Run compares the missing files with the other nodes until ctx ends.
func (s *Search) Run(ctx context.Context) error {
	if err := os.RemoveAll(s.dir()); err != nil {
		return fmt.Errorf("remove the files that machines had begun to bring: %w", err)
	}
	var exchanged time.Time
	var circumstances string
	for round := range s.cfg.Nodes.Rounds(ctx, lookInterval, &s.changed) {
		if !s.busy.Load() {
			continue
		}
		q, pause := s.sweep()
		if now := s.cfg.Nodes.Circumstances(); len(q) > 0 && (now != circumstances || time.Since(exchanged) >= pause) {
			s.exchange(ctx, q)
			circumstances = now
			exchanged = time.Now()
		}
		round.Within(min(pause, restInterval))
	}
	return nil
}

// sweep brings the board up to date. It returns the question for the other nodes, and the time between two exchanges.
func (s *Search) sweep() (question, time.Duration) {
	files := s.catalog.current()
	idle := s.cfg.Replica.Settings().Duration(api.SettingPollIdle)
	s.mu.Lock()
	defer s.mu.Unlock()
	b, now := s.board, time.Now()
	b.patience = min(max(2*idle, leastPatience), mostPatience)
	b.sweep(func(w *wanted) bool {
		k, known := files[w.key()]
		if known {
			w.kept = k
		}
		return known && !k.keeper.Has(k.File)
	}, now)
	if b.files[s.partial.key] == nil {
		s.partial.remove()
	}
	s.busy.Store(len(b.files) > 0)
	return b.question(), b.exchangePause(now)
}
