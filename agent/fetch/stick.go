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

	"golang.org/x/sync/errgroup"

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

// importers are the neighbours that have imported files.
type importers struct {
	mu     sync.Mutex
	ids    map[string]bool
	asked  time.Time
	asking chan struct{} // closed when the last question has its answers

	news  backoff.Signal // reports an import, also one of this machine
	count atomic.Int64   // of those imports

	own, site knownBases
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

// addNeighbourImportRoutes adds the routes at which neighbours get the files that this machine has imported from a USB stick. They check no
// permission, because every machine may have those files.
func (f *Fetcher) addNeighbourImportRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET "+local.PathImports, func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, !f.imported.Empty(), nil) })
	mux.HandleFunc("POST "+local.PathImports, func(w http.ResponseWriter, r *http.Request) {
		caller, err := pki.IdentityOf(*r.TLS)
		if err == nil {
			f.importers.set(caller.ID, true)
			f.wakeAfterImport()
		}
		writeJSON(w, struct{}{}, err)
	})
	mux.HandleFunc("GET "+pathBases, func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, f.ownBases(), nil) })
	mux.HandleFunc("POST "+pathUses, jsonHandler(f.describeVersionUses))
	mux.HandleFunc("GET "+local.PathImports+"/{sha256}/size", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, f.imported.Size(r.PathValue("sha256")), nil)
	})
	mux.HandleFunc("GET "+local.PathImports+"/{sha256}", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/octet-stream")
		if err := f.imported.Copy(w, r.PathValue("sha256")); err != nil {
			panic(http.ErrAbortHandler)
		}
	})
}

// wakeAfterImport wakes all downloads and waiting commands after the import of a USB stick, so that they look for their files
// among the imported ones.
func (f *Fetcher) wakeAfterImport() {
	f.importers.count.Add(1)
	f.importers.news.Notify()
	f.cfg.Link.LookAgain()
	select {
	case f.newImports <- struct{}{}:
	default:
	}
}

var errImported = errors.New("a stick has brought the file")

// announceImports tells all neighbours that this machine has imported files, and returns how many have answered.
func (f *Fetcher) announceImports(ctx context.Context) int {
	var told atomic.Int32
	var all errgroup.Group
	all.SetLimit(maxNeighbours)
	for _, addr := range f.cfg.Swarm.Neighbours(ctx) {
		all.Go(func() error {
			if f.askNeighbour(ctx, addr, http.MethodPost, local.PathImports, struct{}{}, nil) == nil {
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
func (f *Fetcher) askForImports(ctx context.Context) {
	i := &f.importers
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
	addrs := f.cfg.Swarm.Neighbours(ctx)
	ids := plan.Ranked(f.cfg.ID, slices.Collect(maps.Keys(addrs)))
	if !f.cfg.Link.Limited() {
		ids = ids[:min(len(ids), maxNeighbours)]
	}
	var all sync.WaitGroup
	for _, id := range slices.DeleteFunc(ids, func(id string) bool { return f.isSkipped(addrs[id]) }) {
		all.Go(func() {
			var has bool
			if f.askNeighbour(ctx, addrs[id], http.MethodGet, local.PathImports, nil, &has) == nil {
				i.set(id, has)
			}
		})
	}
	all.Wait()
}

// neighboursWithImport returns the addresses of the neighbours that have imported the file c from a USB stick.
func (f *Fetcher) neighboursWithImport(ctx context.Context, c api.Content) iter.Seq[string] {
	return func(yield func(string) bool) {
		if c.Size > api.SmallContent || f.cfg.Link.Limited() { // without a data cap, a small file is not worth asking about
			f.askForImports(ctx)
		}
		for _, id := range f.importers.list() {
			var size int64
			addr := f.cfg.Swarm.Neighbours(ctx)[id]
			if addr == "" || f.isSkipped(addr) || f.isSkipped(addr+c.SHA256) {
				continue
			}
			if f.askNeighbour(ctx, addr, http.MethodGet, local.PathImports+"/"+c.SHA256+"/size", nil, &size) == nil && size == c.Size && !yield(addr) {
				return
			}
		}
	}
}

// isOnStick reports whether a machine of the site has imported a file from a USB stick.
func (f *Fetcher) isOnStick(ctx context.Context, c api.Content) bool {
	if f.imported.Size(c.SHA256) == c.Size && !f.isSkipped(c.SHA256) {
		return true
	}
	for range f.neighboursWithImport(ctx, c) {
		return true
	}
	return false
}

// copyFromStick looks for a file among those that this machine or a neighbour has imported from a USB stick. It passes the file
// to take, which must verify the bytes, and reports whether take has succeeded. After a failure, that machine's copy is skipped
// for a while.
func (f *Fetcher) copyFromStick(ctx context.Context, c api.Content, take func(io.Reader) error) bool {
	took := func(addr string, err error) bool {
		if err != nil && ctx.Err() == nil {
			telemetry.For(ctx, f.log).Warn("imported file not used", "name", contentstore.ItemOf(c).Name, "sha256", c.SHA256, telemetry.KeyError, err)
			f.mu.Lock()
			defer f.mu.Unlock()
			f.silent[addr+c.SHA256] = time.Now().Add(neighbourPause)
		}
		return err == nil
	}
	if f.imported.Size(c.SHA256) == c.Size {
		r, w := io.Pipe()
		go func() { w.CloseWithError(f.imported.Copy(w, c.SHA256)) }()
		defer context.AfterFunc(ctx, func() { _ = r.Close() })()
		if took("", errors.Join(take(r), r.Close())) {
			return true
		}
	}
	copying, cancel := context.WithTimeout(ctx, time.Minute+time.Duration(c.Size/leastCopyRate)*time.Second)
	defer cancel()
	for addr := range f.neighboursWithImport(copying, c) {
		if took(addr, f.receiveFrom(copying, addr, local.PathImports+"/"+c.SHA256, c.Size, take)) {
			return true
		}
	}
	return false
}

// leastCopyRate, in bytes per second, bounds the time that a neighbour can cost with a slow copy.
const leastCopyRate = 128 << 10

// NewImports returns a channel that receives a value after a machine of the site has imported a USB stick. It is for one reader.
func (f *Fetcher) NewImports() <-chan struct{} { return f.newImports }
