package fetch

import (
	"context"
	"errors"
	"io"
	"iter"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"redflag/agent/fetch/imported"
	"redflag/agent/fetch/link"
	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/p2p/contentstore"
	"redflag/p2p/plan"
	"redflag/trust/pki"
)

// A machine looks for every file among those that it or a neighbour has imported from a stick, before any other source. A
// machine with imports tells its neighbours. One that may have missed this asks them.

// importersLife is how long a machine trusts what its neighbours have said about their imports.
const importersLife = time.Minute

// sticks has the files that this machine has imported from USB sticks, and finds those that its neighbours have imported. It is
// safe for concurrent use. importers, failed, own and site each have a lock. The lock of site is held while the neighbours are
// asked, and is taken before those of own and importers.
type sticks struct {
	id         string // of this agent
	imported   imported.Store
	neighbours *neighbours
	cache      *cache
	jobs       *jobs
	link       *link.Link // may be nil
	log        hclog.Logger

	importers importers
	failed    skipList   // the copies that have failed, by address and SHA-256; this machine's address is ""
	own, site knownBases // among the files of this machine, and of the whole site

	imports    atomic.Int64   // counts the imports in the site, also those of this machine
	news       backoff.Signal // reports each of them to the downloads
	newImports chan struct{}  // reports them to the reader of Fetcher.NewImports
}

// openSticks opens the imported files in the agent's data directory, and removes those that a crash has left unfinished.
func openSticks(cfg Config, neighbours *neighbours, cache *cache, jobs *jobs, log hclog.Logger) *sticks {
	s := &sticks{
		id: cfg.ID, imported: imported.In(cfg.DataDir), neighbours: neighbours, cache: cache, jobs: jobs, link: cfg.Link, log: log,
		importers: importers{ids: map[string]bool{}}, newImports: make(chan struct{}, 1),
	}
	_ = s.imported.RemovePartial() // after an error, the partial files expire later
	return s
}

// importers are the neighbours that have imported files.
type importers struct {
	mu     sync.Mutex // guards the fields below
	ids    map[string]bool
	asked  time.Time
	asking chan struct{} // closed when the last question has its answers
}

// set records whether a neighbour has imported files.
func (i *importers) set(id string, has bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	delete(i.ids, id)
	if has {
		i.ids[id] = true
	}
}

// list returns the sorted IDs of the neighbours that have imported files.
func (i *importers) list() []string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.Sorted(maps.Keys(i.ids))
}

// addNeighbourRoutes adds the routes at which neighbours get the files that this machine has imported from a USB stick. They check no
// permission, because every machine may have those files.
func (s *sticks) addNeighbourRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET "+local.PathImports, func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, !s.imported.Empty(), nil) })
	mux.HandleFunc("POST "+local.PathImports, func(w http.ResponseWriter, r *http.Request) {
		caller, err := pki.IdentityOf(*r.TLS)
		if err == nil {
			s.importers.set(caller.ID, true)
			s.wakeAfterImport()
		}
		writeJSON(w, struct{}{}, err)
	})
	mux.HandleFunc("GET "+pathBases, func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, s.ownBases(), nil) })
	mux.HandleFunc("POST "+pathUses, jsonHandler(s.describeVersionUses))
	mux.HandleFunc("GET "+local.PathImports+"/{sha256}/size", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, s.imported.Size(r.PathValue("sha256")), nil)
	})
	mux.HandleFunc("GET "+local.PathImports+"/{sha256}", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/octet-stream")
		if err := s.imported.Copy(w, r.PathValue("sha256")); err != nil {
			panic(http.ErrAbortHandler)
		}
	})
}

// wakeAfterImport wakes all downloads and waiting commands after the import of a USB stick, so that they look for their files
// among the imported ones.
func (s *sticks) wakeAfterImport() {
	s.imports.Add(1)
	s.news.Notify()
	s.link.LookAgain()
	select {
	case s.newImports <- struct{}{}:
	default:
	}
}

var errImported = errors.New("a stick has brought the file")

// announce tells all neighbours that this machine has imported files, and returns how many have answered.
func (s *sticks) announce(ctx context.Context) int {
	var told atomic.Int32
	var all errgroup.Group
	all.SetLimit(maxNeighbours)
	for _, addr := range s.neighbours.addrs(ctx) {
		all.Go(func() error {
			if s.neighbours.ask(ctx, addr, http.MethodPost, local.PathImports, struct{}{}, nil) == nil {
				told.Add(1)
			}
			return nil
		})
	}
	_ = all.Wait() // no goroutine returns an error
	return int(told.Load())
}

// askForImports asks the neighbours whether they have imported files from a USB stick. It asks at most once per importersLife.
// Unless the site has a data cap, it asks no more than maxNeighbours neighbours.
func (s *sticks) askForImports(ctx context.Context) {
	i := &s.importers
	i.mu.Lock()
	if asking := i.asking; asking != nil && time.Since(i.asked) < importersLife {
		i.mu.Unlock()
		<-asking
		return
	}
	i.asked = time.Now()
	i.asking = make(chan struct{})
	defer close(i.asking)
	i.mu.Unlock()
	addrs := s.neighbours.addrs(ctx)
	ids := plan.Ranked(s.id, slices.Collect(maps.Keys(addrs)))
	if !s.link.Limited() {
		ids = ids[:min(len(ids), maxNeighbours)]
	}
	var all sync.WaitGroup
	for _, id := range slices.DeleteFunc(ids, func(id string) bool { return s.neighbours.isSkipped(addrs[id]) }) {
		all.Go(func() {
			var has bool
			if s.neighbours.ask(ctx, addrs[id], http.MethodGet, local.PathImports, nil, &has) == nil {
				i.set(id, has)
			}
		})
	}
	all.Wait()
}

// neighboursWithImport returns the addresses of the neighbours that have imported the file c from a USB stick.
func (s *sticks) neighboursWithImport(ctx context.Context, c api.Content) iter.Seq[string] {
	return func(yield func(string) bool) {
		if c.Size > api.SmallContent || s.link.Limited() { // without a data cap, a small file is not worth asking about
			s.askForImports(ctx)
		}
		for _, id := range s.importers.list() {
			var size int64
			addr := s.neighbours.addrs(ctx)[id]
			if addr == "" || s.neighbours.isSkipped(addr) || s.failed.has(addr+c.SHA256) {
				continue
			}
			if s.neighbours.ask(ctx, addr, http.MethodGet, local.PathImports+"/"+c.SHA256+"/size", nil, &size) == nil && size == c.Size && !yield(addr) {
				return
			}
		}
	}
}

// has reports whether a machine of the site has imported a file from a USB stick.
func (s *sticks) has(ctx context.Context, c api.Content) bool {
	if s.imported.Size(c.SHA256) == c.Size && !s.failed.has(c.SHA256) {
		return true
	}
	for range s.neighboursWithImport(ctx, c) {
		return true
	}
	return false
}

// hasAndFits reports whether an imported USB stick has a file, and the cache has room for it.
func (s *sticks) hasAndFits(ctx context.Context, c api.Content) bool {
	return s.cache.store.Fits(c) && s.has(ctx, c)
}

// copyFile looks for a file among those that this machine or a neighbour has imported from a USB stick. It passes the file
// to take, which must verify the bytes, and reports whether take has succeeded. After a failure, that machine's copy is skipped
// for a while.
func (s *sticks) copyFile(ctx context.Context, c api.Content, take func(io.Reader) error) bool {
	took := func(addr string, err error) bool {
		if err != nil && ctx.Err() == nil {
			telemetry.For(ctx, s.log).Warn("imported file not used", "name", contentstore.ItemOf(c).Name, "sha256", c.SHA256, telemetry.KeyError, err)
			s.failed.add(addr + c.SHA256)
		}
		return err == nil
	}
	if s.imported.Size(c.SHA256) == c.Size {
		r, w := io.Pipe()
		go func() { w.CloseWithError(s.imported.Copy(w, c.SHA256)) }()
		defer context.AfterFunc(ctx, func() { _ = r.Close() })()
		if took("", errors.Join(take(r), r.Close())) {
			return true
		}
	}
	copying, cancel := context.WithTimeout(ctx, time.Minute+time.Duration(c.Size/leastCopyRate)*time.Second)
	defer cancel()
	for addr := range s.neighboursWithImport(copying, c) {
		if took(addr, s.neighbours.receiveFrom(copying, addr, local.PathImports+"/"+c.SHA256, c.Size, take)) {
			return true
		}
	}
	return false
}

// leastCopyRate, in bytes per second, bounds the time that a neighbour can cost with a slow copy.
const leastCopyRate = 128 << 10
