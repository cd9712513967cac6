package rpm

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"redflag/agent/local"
	"redflag/api"
	"redflag/internal/durable"
	"redflag/internal/sources/repomd"
)

// frozenHost is the host in the URLs of frozen repositories. No DNS has it.
const frozenHost = "redflag.invalid"

// FrozenURL returns the URL of a repository that Frozen serves.
func FrozenURL(id string) string { return "http://" + frozenHost + "/" + url.PathEscape(id) }

// Frozen serves repositories as they were when a patch set was approved. It is a proxy,
// so that their URLs do not depend on its port: dnf finds its cache by them.
type Frozen struct {
	agent *local.Agent
	dir   string
	files map[string]frozenFile // by the path in the URL
	count atomic.Int64          // of temporary files

	mu      sync.Mutex
	problem error
}

// frozenFile is a package, or a file of the metadata, whose name is empty.
type frozenFile struct {
	repomd.Package

	base string // the URL of the repository
}

// NewFrozen returns a Frozen without repositories. It gets files from the agent with this
// socket, and keeps them in dir while dnf copies them.
func NewFrozen(socket, dir string) (*Frozen, error) {
	return &Frozen{agent: local.New(socket), dir: dir, files: map[string]frozenFile{}}, os.MkdirAll(dir, 0o700)
}

// Add adds a repository. Of several indexes, which are those of mirrors, the newest counts. It
// must not be called after Serve.
func (f *Frozen) Add(ctx context.Context, id string, indexes []api.FrozenIndex) error {
	var newest *repomd.Index
	var frozen api.FrozenIndex
	for _, i := range indexes {
		index, err := f.index(ctx, i.Content)
		if err != nil {
			return fmt.Errorf("%s: %w", i.Origins[0], err)
		}
		if newest == nil || index.Revision > newest.Revision {
			newest, frozen = index, i
		}
	}
	used := newest.Used()
	if used == nil {
		return fmt.Errorf("%s lists no packages", frozen.Origins[0])
	}
	base := strings.TrimSuffix(frozen.Origins[0], repomd.IndexPath)
	for _, c := range append(frozen.Lists, frozen.Content) {
		name := repomd.Dir + "/" + path.Base(c.Origins[0])
		f.files["/"+id+"/"+name] = frozenFile{repomd.Package{File: repomd.File{Path: name, SHA256: c.SHA256, Size: c.Size}}, base}
	}
	list, err := f.get(ctx, used[0].At(base))
	if err != nil {
		return fmt.Errorf("%s: %w", base+used[0].Path, err)
	}
	defer os.Remove(list) //nolint:errcheck // the caller removes the directory
	in, err := os.Open(list)
	if err != nil {
		return err
	}
	defer in.Close()
	return repomd.Packages(in, func(p repomd.Package) {
		name := p.Path
		if plain, err := url.PathUnescape(name); err == nil {
			name = plain
		}
		f.files["/"+id+"/"+name] = frozenFile{p, base}
	})
}

func (f *Frozen) index(ctx context.Context, c api.Content) (*repomd.Index, error) {
	file, err := f.get(ctx, c)
	if err != nil {
		return nil, err
	}
	defer os.Remove(file) //nolint:errcheck // the caller removes the directory
	b, err := durable.ReadFile(file, repomd.MaxIndex)
	if err != nil {
		return nil, err
	}
	return repomd.ParseIndex(b)
}

// get returns the path of a new file with this content.
func (f *Frozen) get(ctx context.Context, c api.Content) (string, error) {
	file := filepath.Join(f.dir, strconv.FormatInt(f.count.Add(1), 10))
	if err := f.agent.Get(ctx, c, file, func(int64) {}); err != nil {
		return "", err
	}
	return file, Verify(file, c.SHA256)
}

// Serve starts the proxy and returns its URL. The caller must call stop.
func (f *Frozen) Serve(ctx context.Context) (proxy string, stop func(), err error) {
	ln, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	srv := &http.Server{Handler: f, ReadHeaderTimeout: time.Minute, BaseContext: func(net.Listener) context.Context { return ctx }}
	go func() { _ = srv.Serve(ln) }()
	return "http://" + ln.Addr().String(), func() { _ = srv.Close() }, nil
}

// ServeHTTP implements http.Handler.
func (f *Frozen) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	file, ok := f.files[r.URL.Path]
	if !ok || r.URL.Host != frozenHost {
		http.Error(w, "this file is not part of the patch set", http.StatusNotFound)
		return
	}
	name, err := f.get(r.Context(), file.At(file.base))
	if err != nil {
		f.mu.Lock()
		if f.problem == nil { // dnf cancels its other requests then
			f.problem = fmt.Errorf("%s: %w", path.Base(file.Path), err)
		}
		f.mu.Unlock()
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer os.Remove(name) //nolint:errcheck // the caller removes the directory
	content, err := os.Open(name)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer content.Close()
	http.ServeContent(w, r, "", time.Time{}, content)
}

// Problem returns why the package manager did not get a file that the patch set has, or nil.
func (f *Frozen) Problem() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.problem
}

// offers returns the file names of all packages in the given repositories, keyed by spec.
func (f *Frozen) offers(in []Repository) map[string]string {
	all := map[string]string{}
	for _, r := range in {
		prefix := "/" + r.ID + "/"
		for at, file := range f.files {
			if file.Name != "" && strings.HasPrefix(at, prefix) {
				all[file.Spec()] = path.Base(at)
			}
		}
	}
	return all
}
