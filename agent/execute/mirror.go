package execute

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"

	"redflag/agent/fetch"
	"redflag/api"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/meter"
)

// Mirror rebuilds packages and layers, and exchanges rebuilt files with the machines of this site.
type Mirror interface {
	// Pays returns nil if the machine should rebuild a file in order to save bytes.
	Pays(size, saving int64, program bool) error
	// PrefersCompact reports whether the machine should take the compact format of a delta, which saves more bytes.
	PrefersCompact(size, saving int64) bool
	// Alone runs a rebuild when no other one runs.
	Alone(ctx context.Context, needs rebuild.Needs, f func() error) error
	// AwaitMemory calls apply again while the machine lacks the memory for the delta to a payload.
	AwaitMemory(ctx context.Context, payload api.Content, apply func() error) error
	// Borrow passes a payload that a neighbour has rebuilt to take.
	Borrow(ctx context.Context, payload api.Content, take func(io.Reader) error) error
	// FromStick passes a file that the site has imported to take, and reports whether that has succeeded.
	FromStick(ctx context.Context, c api.Content, take func(io.Reader) error) bool
	// HasImports reports whether the site has imported any file.
	HasImports(context.Context) bool
	// OnStick reports whether the site has imported a file.
	OnStick(context.Context, api.Content) bool
	// AgainIfImported runs a download, and begins it again if the site imports files meanwhile, and helps approves.
	AgainIfImported(ctx context.Context, helps func(context.Context) bool, download func(context.Context) error) error
	// WaitsForLink reports whether a command's file waits for the link. moved grows while any file makes progress.
	WaitsForLink(meter.Purpose) (waits bool, moved int64)
	// WaitsForMemory reports whether the delta to a command's package waits for memory.
	WaitsForMemory() bool
	// Follow waits while a neighbour that may use deltas fetches a version.
	Follow(ctx context.Context, artifact, version string)
	// FetchesWhole tells the neighbours whether this machine downloads a whole payload, and ComesWhole asks them.
	FetchesWhole(sha256 string, does bool)
	ComesWhole(ctx context.Context, payload api.Content) bool
	// Afford returns an error if files do not fit into the site's allowance.
	Afford(context.Context, meter.Purpose, []fetch.Needed) error
	// Has reports whether the machine has a file.
	Has(api.Content) bool
	// Transfer returns what the mirror has fetched since the start, and what deltas have saved.
	Transfer() api.Transfer
}

// noMirror is the Mirror of a machine that has none.
type noMirror struct{}

func (noMirror) Pays(int64, int64, bool) error                                      { return nil }
func (noMirror) PrefersCompact(int64, int64) bool                                   { return false }
func (noMirror) Alone(_ context.Context, _ rebuild.Needs, f func() error) error     { return f() }
func (noMirror) AwaitMemory(_ context.Context, _ api.Content, f func() error) error { return f() }
func (noMirror) Afford(context.Context, meter.Purpose, []fetch.Needed) error        { return nil }
func (noMirror) Has(api.Content) bool                                               { return false }
func (noMirror) Follow(context.Context, string, string)                             {}
func (noMirror) FetchesWhole(string, bool)                                          {}
func (noMirror) ComesWhole(context.Context, api.Content) bool                       { return false }
func (noMirror) Transfer() api.Transfer                                             { return api.Transfer{} }
func (noMirror) FromStick(context.Context, api.Content, func(io.Reader) error) bool { return false }
func (noMirror) OnStick(context.Context, api.Content) bool                          { return false }
func (noMirror) HasImports(context.Context) bool                                    { return false }
func (noMirror) WaitsForMemory() bool                                               { return false }
func (noMirror) WaitsForLink(meter.Purpose) (bool, int64)                           { return false, 0 }
func (noMirror) AgainIfImported(ctx context.Context, _ func(context.Context) bool, download func(context.Context) error) error {
	return download(ctx)
}

func (noMirror) Borrow(context.Context, api.Content, func(io.Reader) error) error {
	return errors.ErrUnsupported
}

// mirrored gives each byte that the mirror fetches or saves while tasks get packages or images to one of them.
type mirrored struct {
	mu    sync.Mutex
	users []*task
	given api.Transfer
}

// countMirror begins to count for a task. The function that it returns ends that, and may be called more than once.
func (e *Executor) countMirror(t *task) (end func()) {
	if !t.lacksParts && t.cmd.Kind != api.KindPrefetchPatches && t.cmd.Kind != api.KindPrefetchImage {
		return func() {} // it gets nothing from the mirror
	}
	s := &e.mirrored
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.users = append(s.users, t); len(s.users) == 1 {
		s.given = e.mirror.Transfer() // what was fetched meanwhile belongs to no command
	}
	return sync.OnceFunc(func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		s.mu.Lock()
		defer s.mu.Unlock()
		now := e.mirror.Transfer()
		t.Transfer.Add(s.shareOf(t, now))
		t.progress.Transfer, s.given = t.Transfer, now
		s.users = slices.DeleteFunc(s.users, func(o *task) bool { return o == t })
	})
}

// shareOf returns the part of the mirror's counts that no task has yet. The caller holds mu.
func (s *mirrored) shareOf(t *task, now api.Transfer) api.Transfer {
	if now.Sub(s.given); t.cmd.Kind == api.KindPrefetchImage { // it knows the size of its image
		now.Total, now.Done = 0, 0
	}
	return now
}

// progressOf returns the progress of a task, with the files that the mirror has fetched for it so far. The caller holds e.mu.
func (e *Executor) progressOf(t *task) api.Progress {
	p, s := t.progress, &e.mirrored
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.users) > 0 && s.users[0] == t {
		p.Transfer.Add(s.shareOf(t, e.mirror.Transfer()))
	}
	return p
}
