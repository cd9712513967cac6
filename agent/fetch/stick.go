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

	"redflag/agent/local"
	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/telemetry"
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

func (i *importers) set(id string, has bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if delete(i.ids, id); has {
		i.ids[id] = true
	}
}

func (i *importers) list() []string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.Sorted(maps.Keys(i.ids))
}

// lendImports adds the routes at which neighbours get imported files. A stick has only what every machine may have.
func (m *Mirror) lendImports(mux *http.ServeMux) {
	mux.HandleFunc("GET "+local.PathImports, func(w http.ResponseWriter, _ *http.Request) { answer(w, !m.imported.Empty(), nil) })
	mux.HandleFunc("POST "+local.PathImports, func(w http.ResponseWriter, r *http.Request) {
		caller, err := pki.IdentityOf(*r.TLS)
		if err == nil {
			m.importers.set(caller.ID, true)
			m.noteImport()
		}
		answer(w, struct{}{}, err)
	})
	mux.HandleFunc("GET "+pathBases, func(w http.ResponseWriter, _ *http.Request) { answer(w, m.ownBases(), nil) })
	mux.HandleFunc("POST "+pathUses, withBody(m.ownUses))
	mux.HandleFunc("GET "+local.PathImports+"/{sha256}/size", func(w http.ResponseWriter, r *http.Request) {
		answer(w, m.imported.Size(r.PathValue("sha256")), nil)
	})
	mux.HandleFunc("GET "+local.PathImports+"/{sha256}", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/octet-stream")
		if err := m.imported.Copy(w, r.PathValue("sha256")); err != nil {
			panic(http.ErrAbortHandler)
		}
	})
}

// noteImport makes all that waits or downloads look at the site's imported files again.
func (m *Mirror) noteImport() {
	m.importers.count.Add(1)
	m.importers.news.Notify()
	m.cfg.Link.LookAgain()
	if commands := m.commands.Load(); commands != nil {
		(*commands).Imported()
	}
}

var errImported = errors.New("a stick has brought the file")

// AgainIfImported runs download, which looks at the imported files first. If the site imports files meanwhile, and helps approves, it
// interrupts download and runs it again.
func (m *Mirror) AgainIfImported(ctx context.Context, helps func(context.Context) bool, download func(context.Context) error) error {
	for {
		attempt, stop := context.WithCancelCause(ctx)
		before := m.importers.count.Load()
		go func() {
			for range backoff.Rounds(attempt, time.Second, &m.importers.news) {
				if m.importers.count.Load() != before && helps(attempt) {
					stop(errImported)
				}
			}
		}()
		err := download(attempt)
		stop(nil)
		if err == nil || !errors.Is(context.Cause(attempt), errImported) {
			return err
		}
		backoff.Sleep(ctx, time.Second) // the neighbours stop too; otherwise this machine would join their download again
	}
}

// tellOfImports tells all neighbours that this machine has imported files, and returns how many have answered.
func (m *Mirror) tellOfImports(ctx context.Context) int {
	var told atomic.Int32
	var all errgroup.Group
	all.SetLimit(maxNeighbours)
	for _, addr := range m.cfg.Swarm.Neighbours(ctx) {
		all.Go(func() error {
			if m.askNeighbour(ctx, addr, http.MethodPost, local.PathImports, struct{}{}, nil) == nil {
				told.Add(1)
			}
			return nil
		})
	}
	_ = all.Wait() // none fails
	return int(told.Load())
}

// askForImports finds out which neighbours have imported files. It asks all only where a download might otherwise wait.
func (m *Mirror) askForImports(ctx context.Context) {
	i := &m.importers
	i.mu.Lock()
	if asking := i.asking; asking != nil && time.Since(i.asked) < importersLife {
		i.mu.Unlock()
		<-asking
		return
	}
	i.asked, i.asking = time.Now(), make(chan struct{})
	defer close(i.asking)
	i.mu.Unlock()
	addrs := m.cfg.Swarm.Neighbours(ctx)
	ids := plan.Ranked(m.cfg.ID, slices.Collect(maps.Keys(addrs)))
	if !m.cfg.Link.Limited() {
		ids = ids[:min(len(ids), maxNeighbours)]
	}
	var all sync.WaitGroup
	for _, id := range slices.DeleteFunc(ids, func(id string) bool { return m.paused(addrs[id]) }) {
		all.Go(func() {
			var has bool
			if m.askNeighbour(ctx, addrs[id], http.MethodGet, local.PathImports, nil, &has) == nil {
				i.set(id, has)
			}
		})
	}
	all.Wait()
}

// importersOf returns the addresses of the neighbours that say that they have imported content.
func (m *Mirror) importersOf(ctx context.Context, c api.Content) iter.Seq[string] {
	return func(yield func(string) bool) {
		if c.Size > api.SmallContent || m.cfg.Link.Limited() { // a small file is not worth the question otherwise
			m.askForImports(ctx)
		}
		for _, id := range m.importers.list() {
			var size int64
			addr := m.cfg.Swarm.Neighbours(ctx)[id]
			if addr == "" || m.paused(addr) || m.paused(addr+c.SHA256) {
				continue
			}
			if m.askNeighbour(ctx, addr, http.MethodGet, local.PathImports+"/"+c.SHA256+"/size", nil, &size) == nil && size == c.Size && !yield(addr) {
				return
			}
		}
	}
}

// OnStick reports whether a machine of the site has imported content.
func (m *Mirror) OnStick(ctx context.Context, c api.Content) bool {
	if m.imported.Size(c.SHA256) == c.Size && !m.paused(c.SHA256) {
		return true
	}
	for range m.importersOf(ctx, c) {
		return true
	}
	return false
}

// FromStick passes content that a machine of the site has imported to take, which must verify it. It reports whether
// take has succeeded. A copy that has failed does not count for a while.
func (m *Mirror) FromStick(ctx context.Context, c api.Content, take func(io.Reader) error) bool {
	took := func(addr string, err error) bool {
		if err != nil && ctx.Err() == nil {
			telemetry.For(ctx, m.log).Warn("imported file not used", "name", contentstore.ItemOf(c).Name, "sha256", c.SHA256, telemetry.KeyError, err)
			m.mu.Lock()
			defer m.mu.Unlock()
			m.silent[addr+c.SHA256] = time.Now().Add(neighbourPause)
		}
		return err == nil
	}
	if m.imported.Size(c.SHA256) == c.Size {
		r, w := io.Pipe()
		go func() { w.CloseWithError(m.imported.Copy(w, c.SHA256)) }()
		defer context.AfterFunc(ctx, func() { _ = r.Close() })()
		if took("", errors.Join(take(r), r.Close())) {
			return true
		}
	}
	copying, cancel := context.WithTimeout(ctx, time.Minute+time.Duration(c.Size/leastCopyRate)*time.Second)
	defer cancel()
	for addr := range m.importersOf(copying, c) {
		if took(addr, m.download(copying, addr, local.PathImports+"/"+c.SHA256, c.Size, take)) {
			return true
		}
	}
	return false
}

// leastCopyRate, in bytes per second, bounds the time that a neighbour can cost with a slow copy.
const leastCopyRate = 128 << 10
