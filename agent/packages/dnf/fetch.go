package dnf

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"redflag/agent/fetch/local"
	"redflag/agent/packages/rpm"
	"redflag/api"
	"redflag/internal/base/secreturl"
)

const (
	// maxRequest bounds a request of the plugin in bytes: an upgrade to the next release has
	// some thousand packages.
	maxRequest = 32 << 20
	// tellInterval is how often the progress of a file is told.
	tellInterval = 200 * time.Millisecond
)

// File is a file that dnf needs in its cache.
type File struct {
	api.Content

	Path string `json:"path"`

	public bool // its first origin needs no secret
}

// Request is what the plugin writes to RunPlugin.
type Request struct {
	// Files are packages.
	Files []File `json:"files"`
	// Staging is a directory with a new repomd.xml. RunPlugin adds the files that this lists, as far
	// as the directory Cached has files of the same kinds. Origins are the URLs of the
	// repository.
	Staging string   `json:"staging"`
	Cached  string   `json:"cached"`
	Origins []string `json:"origins"`
}

// Event is what RunPlugin writes to the plugin, one event per line.
type Event struct {
	// Limit is the download limit of the machine in bytes per second, 0 for none. It comes
	// first, and only from an agent that responds.
	Limit *int64 `json:"limit,omitempty"`
	// Path names the file of which Done bytes are copied. Size is its size.
	Path string `json:"path,omitempty"`
	Done int64  `json:"done,omitempty"`
	Size int64  `json:"size,omitempty"`
	// Error says why the file is not in the cache.
	Error string `json:"error,omitempty"`
	// Held says that dnf must not fetch the file either.
	Held bool `json:"held,omitempty"`
}

// PluginCommand implements packages.Plugin.
func (m *Manager) PluginCommand() string { return "dnf-fetch" }

// RunPlugin puts files into dnf's cache. It returns an error if one is missing. Files at the paths
// of the request are complete or do not exist.
func (m *Manager) RunPlugin(ctx context.Context, socket string, from io.Reader, to io.Writer) error {
	ctx = api.WithCorrelation(ctx, "") // one ID for all files
	var req Request
	if err := json.NewDecoder(io.LimitReader(from, maxRequest)).Decode(&req); err != nil {
		return fmt.Errorf("read request: %w", err)
	}
	r := &run{agent: local.New(socket), cached: req.Cached, out: json.NewEncoder(to)}
	r.bases = sync.OnceValue(func() *rpm.Bases {
		if req.Staging != "" {
			return rpm.NewBases(nil)
		}
		installed, _ := rpm.Installed(ctx, "rpm") // without them, packages come whole
		return rpm.NewBases(installed)
	})
	limit, err := r.agent.Limit(ctx)
	if err != nil {
		return err
	}
	bytes := int64(0)
	if limit != api.Unlimited && limit > 0 {
		bytes = max(1, int64(limit.BytesPerSecond()))
	}
	r.tell(Event{Limit: &bytes})
	if req.Staging != "" {
		more, err := refresh(req.Staging, req.Cached, req.Origins)
		if err != nil {
			return err
		}
		req.Files = append(req.Files, more...)
	}
	return r.all(ctx, req.Files)
}

// run is one call of RunPlugin.
type run struct {
	agent  *local.Agent
	cached string
	bases  func() *rpm.Bases

	mu  sync.Mutex
	out *json.Encoder
}

// tell sends an event. The plugin may be gone, and then this process is about to end.
func (r *run) tell(e Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	_ = r.out.Encode(e)
}

// all gets the files, and returns the first error. It tries all of them.
func (r *run) all(ctx context.Context, files []File) error {
	var group errgroup.Group
	group.SetLimit(rpm.MaxConcurrent)
	for _, f := range files {
		group.Go(func() error {
			err := r.get(ctx, f)
			if err != nil {
				r.tell(Event{Path: f.Path, Size: f.Size, Error: err.Error(), Held: local.IsHeld(err)})
				return fmt.Errorf("%s: %w", filepath.Base(f.Path), err)
			}
			r.tell(Event{Path: f.Path, Size: f.Size, Done: f.Size})
			return nil
		})
	}
	return group.Wait()
}

func (r *run) get(ctx context.Context, f File) error {
	if r.cached != "" && reuse(f, r.cached) {
		return nil
	}
	if r.agent.Silent() {
		return errors.New("the agent does not respond")
	}
	for i, origin := range f.Origins { // nodes must not learn a token
		f.Origins[i] = secreturl.Redact(origin)
	}
	if err := f.Validate(); err != nil {
		return err
	}
	told := time.Now()
	request := r.bases().RequestFile(f.Content, filepath.Base(f.Path))
	request.Direct = f.public
	if err := r.agent.GetUpdate(ctx, request, f.Path, func(done int64) {
		if time.Since(told) > tellInterval {
			told = time.Now()
			r.tell(Event{Path: f.Path, Size: f.Size, Done: done})
		}
	}); err != nil {
		return err
	}
	return rpm.Verify(f.Path, f.SHA256)
}
