package rpm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"redflag/agent/fetch/local"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/distro/sources/bounded"
	"redflag/internal/distro/sources/repomd"
)

// frozenHost is the host in the URLs of frozen repositories. No DNS has it.
const frozenHost = "redflag.invalid"

// maxFetches is the number of packages that are fetched at a time, as dnf does by default.
const maxFetches = 3

// FrozenURL returns the URL of a repository that Frozen serves.
func FrozenURL(id string) string { return "http://" + frozenHost + "/" + url.PathEscape(id) }

// Frozen serves repositories as they were when a patch set was approved. It is a proxy,
// so that their URLs do not depend on its port: dnf finds its cache by them.
type Frozen struct {
	job      *patchset.Job
	agent    *local.Agent
	bases    *Bases
	dir      string
	approved map[string][]api.PatchPackage // by name
	files    map[string]*frozenFile        // by the path in the URL
	packages map[string][]*frozenFile      // by the ID of the repository
	grubs    []api.PackageChange           // the versions of signed GRUBs, also those that the set lacks
	count    atomic.Int64                  // of temporary files

	mu      sync.Mutex
	problem error
	refused map[string]string // the text of errRefused, by the spec of the package
	ahead   map[string]string // the results of FetchAhead, by checksum; "" once the package manager has had it
}

// frozenFile is a package, or a file of the metadata, whose name is empty.
type frozenFile struct {
	repomd.Package

	from repomd.Address // the repository
}

func (f *frozenFile) checksum() string { return cmp.Or(f.SHA256, f.SHA512) }

// NewFrozen returns a Frozen without repositories. It keeps files in the job's directory while
// the package manager copies them.
func NewFrozen(job *patchset.Job, installed Packages) (*Frozen, error) {
	f := &Frozen{
		job: job, agent: local.New(job.Socket), bases: NewBases(installed), dir: filepath.Join(job.Dir, "files"),
		approved: map[string][]api.PatchPackage{}, files: map[string]*frozenFile{}, packages: map[string][]*frozenFile{}, ahead: map[string]string{},
		refused: map[string]string{},
	}
	for _, p := range job.Set.Packages {
		f.approved[p.Name] = append(f.approved[p.Name], p)
	}
	return f, os.MkdirAll(f.dir, 0o700)
}

// Add adds a repository. Of several indexes, which are those of mirrors, the newest counts. It
// must not be called after Serve.
func (f *Frozen) Add(ctx context.Context, r Repository, indexes []api.FrozenIndex) error {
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
	at := slices.IndexFunc(r.Addresses, func(a repomd.Address) bool { return a.Root()+repomd.IndexPath == frozen.Origins[0] })
	if at < 0 {
		return fmt.Errorf("%s is not an address of the repository", frozen.Origins[0])
	}
	primary := frozenFile{repomd.Package{File: used[0]}, r.Addresses[at]}
	for _, c := range append(frozen.Lists, frozen.Content) {
		file := repomd.File{Path: repomd.Dir + "/" + path.Base(c.Origins[0]), SHA256: c.SHA256, Size: c.Size}
		f.files["/"+r.ID+"/"+file.Path] = &frozenFile{repomd.Package{File: file}, primary.from}
		if file.Path == primary.Path {
			primary.SHA256 = cmp.Or(primary.SHA256, c.SHA256)
		}
	}
	if err := f.addPackages(ctx, r.ID, &primary); err != nil {
		return fmt.Errorf("%s: %w", primary.from.Root()+primary.Path, err)
	}
	return nil
}

// addPackages adds the packages of a repository that the job may install.
func (f *Frozen) addPackages(ctx context.Context, id string, primary *frozenFile) error {
	list, err := f.fetch(ctx, primary)
	if err != nil {
		return err
	}
	defer os.Remove(list) //nolint:errcheck // the caller removes the directory
	in, err := os.Open(list)
	if err != nil {
		return err
	}
	defer in.Close()
	// A rollback needs only its own packages for sure, and must not fail for the size of a repository.
	kept, others, closed := bounded.Kept(), bounded.Kept(), f.job.Set.Closed && !f.job.Back
	err = repomd.Packages(in, func(p repomd.Package) {
		f.bases.note(&p, primary.from)
		if patchset.IsSignedGRUB(p.Name) && others.Use(p.Memory()) == nil {
			f.grubs = append(f.grubs, api.PackageChange{Name: p.Name, Arch: p.Arch, Version: p.Version})
		}
		budget, approved := kept, f.approved[p.Name] != nil
		if f.job.Back && !approved {
			budget = others
		}
		if closed && !approved || budget.Use(p.Memory()) != nil {
			return
		}
		name, file := p.Path, &frozenFile{p, primary.from}
		if plain, err := url.PathUnescape(name); err == nil {
			name = plain
		}
		if at := path.Join("/", id, name); f.files[at] == nil || strings.HasPrefix(at, "/"+id+"/") { // it must not replace a file of another repository
			f.files[at] = file
		}
		f.packages[id] = append(f.packages[id], file)
	})
	return cmp.Or(err, kept.Err())
}

func (f *Frozen) index(ctx context.Context, c api.Content) (*repomd.Index, error) {
	file, err := f.fromMesh(ctx, local.Request{Content: c, Direct: true}, repomd.File{SHA256: c.SHA256})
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
	file, ok := f.files[path.Clean(r.URL.Path)]
	if !ok || r.URL.Host != frozenHost {
		http.Error(w, "this file is not part of the patch set", http.StatusNotFound)
		return
	}
	name, err := f.take(r.Context(), file)
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound) // after 502, zypper tries again for minutes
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

// take returns the path of a verified copy of a file, which the caller removes.
func (f *Frozen) take(ctx context.Context, file *frozenFile) (name string, err error) {
	f.mu.Lock()
	name, f.ahead[file.checksum()] = f.ahead[file.checksum()], ""
	f.mu.Unlock()
	if name == "" {
		name, err = f.fetch(ctx, file)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if errors.Is(err, errRefused) {
		f.refused[file.Spec()] = err.Error()
	} else if err != nil && f.problem == nil { // the other requests are cancelled then
		f.problem = fmt.Errorf("%s: %w", path.Base(file.Path), err)
	}
	return name, err
}

// FetchAhead gets the packages of changes before the package manager asks for them: zypper would keep its lock
// for the whole download. A version of which the repositories have several files is left to the package manager.
func (f *Frozen) FetchAhead(ctx context.Context, changes []api.PackageChange) error {
	files := map[string][]*frozenFile{}
	for _, inRepository := range f.packages {
		for _, file := range inRepository {
			files[file.Spec()] = append(files[file.Spec()], file)
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxFetches)
	for _, c := range changes {
		found := slices.CompactFunc(files[Spec(c)], func(a, b *frozenFile) bool { return a.checksum() == b.checksum() })
		if len(found) != 1 {
			continue
		}
		f.mu.Lock()
		_, fetched := f.ahead[found[0].checksum()]
		f.mu.Unlock()
		if !fetched {
			group.Go(func() error {
				name, err := f.take(ctx, found[0])
				if errors.Is(err, errRefused) { // see whyRefused
					return nil
				}
				f.mu.Lock()
				defer f.mu.Unlock()
				f.ahead[found[0].checksum()] = name
				return err
			})
		}
	}
	return group.Wait()
}

// Problem returns why the package manager did not get a file that the patch set has, or nil.
func (f *Frozen) Problem() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.problem
}

// refuse keeps packages out of later plans, as if their repository had refused them.
func (f *Frozen) refuse(changes []api.PackageChange, reason string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range changes {
		f.refused[Spec(c)] = reason
	}
}

// whyRefused says which of some packages its repository has refused, and why. It returns "" if there is none.
func (f *Frozen) whyRefused(changes ...api.PackageChange) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range changes {
		if reason := f.refused[Spec(c)]; reason != "" {
			return c.Name + ": " + reason
		}
	}
	return ""
}

// offers returns the file names of all packages in the given repositories, keyed by spec.
func (f *Frozen) offers(in []Repository) map[string]string {
	all := map[string]string{}
	for _, r := range in {
		for _, file := range f.packages[r.ID] {
			name, _ := url.PathUnescape(file.File.Name())
			all[file.Spec()] = cmp.Or(name, file.File.Name())
		}
	}
	return all
}
