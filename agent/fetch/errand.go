package fetch

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"redflag/api"
	"redflag/internal/meter"
	"redflag/p2p/contentstore"
)

// errand says for whom the mirror fetches a file: a command waits for the link, while a person or a neighbour
// hears at once that it is lost. An errand travels in the context. It is safe for concurrent use.
type errand struct {
	purpose meter.Purpose
	// A command sets these also when it joins the fetch of another caller.
	commanded atomic.Bool
	origin    atomic.Pointer[Origin] // nil if the agent cannot go there

	progress atomic.Pointer[contentstore.Progress] // of the file, or of its delta while that is fetched
	waiting  atomic.Int32                          // the steps that wait for the link
}

type errandKey struct{}

// ForCommand returns a context for one file that a command needs. While a command downloads files for that purpose,
// the mirror waits for a lost link, and turns to origin if no node delivers. origin may be nil.
func (*Mirror) ForCommand(ctx context.Context, purpose meter.Purpose, origin *Origin) context.Context {
	e := &errand{purpose: purpose}
	e.commanded.Store(true)
	e.origin.Store(origin)
	return context.WithValue(ctx, errandKey{}, e)
}

// errandOf returns the errand of a context, or else one of no command.
func errandOf(ctx context.Context) *errand {
	if e, ok := ctx.Value(errandKey{}).(*errand); ok {
		return e
	}
	return &errand{}
}

// done returns how many bytes have arrived.
func (e *errand) done() int64 {
	if p := e.progress.Load(); p != nil {
		return p.Done()
	}
	return 0
}

// Patient reports whether a context is that of a command which waits for a lost link.
func (m *Mirror) Patient(ctx context.Context) bool {
	e, commands := errandOf(ctx), m.commands.Load()
	return e.commanded.Load() && commands != nil && (*commands).Patient(e.purpose)
}

// beginErrand lets later callers find the errand of a fetch, until the caller calls end.
func (m *Mirror) beginErrand(ctx context.Context, c api.Content, h hint, p *contentstore.Progress) (_ context.Context, end func()) {
	e, ok := ctx.Value(errandKey{}).(*errand)
	if !ok {
		e = &errand{purpose: h.purpose(c)}
	}
	before := e.progress.Swap(p)
	m.errands.Store(c.SHA256, runningErrand{e, c})
	return context.WithValue(ctx, errandKey{}, e), func() {
		m.errands.Delete(c.SHA256)
		e.progress.Store(before)
	}
}

// runningErrand is the errand of a fetch, with the file as its first caller has described it.
type runningErrand struct {
	errand  *errand
	content api.Content
}

// joinErrand makes the running fetch of a file that of the command in ctx, unless its first caller has described the
// file in another way. That may be a neighbour, who would get a private file or a token with this machine's login.
func (m *Mirror) joinErrand(ctx context.Context, c api.Content) {
	running, _ := m.errands.Load(c.SHA256)
	r, ok := running.(runningErrand)
	if ok && r.content.Size == c.Size && slices.Equal(r.content.Origins, c.Origins) {
		r.errand.origin.CompareAndSwap(nil, errandOf(ctx).origin.Load())
		r.errand.commanded.Store(true)
	}
}

// errandFor returns the errand of the running fetch of a file, or else an idle one.
func (m *Mirror) errandFor(c api.Content) *errand {
	running, _ := m.errands.Load(c.SHA256)
	if r, ok := running.(runningErrand); ok {
		return r.errand
	}
	return &errand{}
}

// hastyError is the failure of a fetch that has not tried all that it would for a command.
type hastyError struct{ error }

func (e hastyError) Unwrap() error { return e.error }

// obtain starts or joins the fetch of content. It returns when that is ready, or after answerWait.
func (m *Mirror) obtain(ctx context.Context, c api.Content) (api.ContentState, error) {
	patient := m.Patient(ctx)
	if patient {
		m.joinErrand(ctx, c)
	} else if m.errandFor(c).waiting.Load() > 0 {
		return api.ContentState{}, m.errNoNode()
	}
	state, err := m.fetches.Obtain(ctx, c, answerWait)
	if _, hasty := errors.AsType[hastyError](err); hasty && patient {
		m.fetches.Forget(c.SHA256)
		err = nil // the caller asks again, and that starts a fetch for its command
	}
	if contentstore.IsNoLink(err) { // the link can return at any moment
		m.fetches.Forget(c.SHA256)
	}
	if err == nil && !state.Ready {
		state.Progress = time.Now().UnixNano() // the mirror watches the progress itself
	}
	return state, err
}
