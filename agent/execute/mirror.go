package execute

import (
	"context"
	"errors"
	"io"
	"sync"

	"redflag/agent/mirror"
	"redflag/api"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/meter"
)

// Mirror rebuilds packages and layers, and exchanges rebuilt files with the machines of this site.
type Mirror interface {
	// Pays returns nil if the machine should rebuild a file in order to save bytes.
	Pays(size, saving int64, program bool) error
	// Alone runs a rebuild when no other one runs.
	Alone(ctx context.Context, needs rebuild.Needs, f func() error) error
	// Borrow passes a payload that a neighbour has rebuilt to take.
	Borrow(ctx context.Context, payload api.Content, take func(io.Reader) error) error
	// Afford returns an error if files do not fit into the site's allowance.
	Afford(context.Context, meter.Purpose, []mirror.Needed) error
	// Has reports whether the machine has a file.
	Has(api.Content) bool
	// Savings returns what deltas have saved since the start.
	Savings() api.Transfer
}

// noMirror is the Mirror of a machine that has none.
type noMirror struct{}

func (noMirror) Pays(int64, int64, bool) error                                  { return nil }
func (noMirror) Alone(_ context.Context, _ rebuild.Needs, f func() error) error { return f() }
func (noMirror) Afford(context.Context, meter.Purpose, []mirror.Needed) error   { return nil }
func (noMirror) Has(api.Content) bool                                           { return false }
func (noMirror) Savings() api.Transfer                                          { return api.Transfer{} }
func (noMirror) Borrow(context.Context, api.Content, func(io.Reader) error) error {
	return errors.ErrUnsupported
}

// savings gives each byte that the mirror saves while tasks get packages or images to one of them.
type savings struct {
	mu    sync.Mutex
	users int
	given api.Transfer
}

// count begins to count for a task. The function that it returns ends that, and may be called more than once.
func (s *savings) count(m Mirror, t *task) (end func()) {
	if !t.lacksParts && t.cmd.Kind != api.KindPrefetchPatches && t.cmd.Kind != api.KindPrefetchImage {
		return func() {} // it gets nothing from the mirror
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.users++; s.users == 1 {
		s.given = m.Savings() // what was saved meanwhile belongs to no command
	}
	return sync.OnceFunc(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		now := m.Savings()
		t.Transfer.Add(now)
		t.Transfer.Sub(s.given)
		s.given = now
		s.users--
	})
}
