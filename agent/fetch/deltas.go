package fetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"

	"redflag/agent/local"
	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/pkgbase"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/durable"
	"redflag/internal/meter"
	"redflag/internal/telemetry"
	"redflag/p2p/contentstore"
)

// Why a file is fetched whole.
var (
	errOff       = fmt.Errorf("%s is %s", api.SettingAgentDeltas, api.DeltasNever)
	errFastLink  = errors.New("the link is quicker than a rebuild")
	errNoBase    = errors.New("the nodes do not have the earlier version")
	errEvicted   = fmt.Errorf("the earlier layer is not here; %s may be too small", api.SettingAgentMirror)
	errNoLayer   = errors.New("no earlier image of the registry has a similar layer")
	errNoGain    = errors.New("the delta is too large")
	errUnable    = errors.New("this machine cannot rebuild the file")
	errOvertaken = fmt.Errorf("%w before a neighbour has it", errUnable)
)

// ErrBaseChanged means that the machine no longer has the earlier version as it was.
var ErrBaseChanged = errors.New("the earlier version is missing or changed")

// NoDelta returns the count for a file that is fetched whole because of err.
func NoDelta(err error) api.NoDelta {
	switch {
	case errors.Is(err, errOff):
		return api.NoDelta{Off: 1}
	case errors.Is(err, errFastLink):
		return api.NoDelta{FastLink: 1}
	case durable.DiskFailed(err): // also while it read the earlier version
		return api.NoDelta{Unable: 1}
	case errors.Is(err, errNoBase), errors.Is(err, errEvicted), errors.Is(err, errNoLayer), errors.Is(err, ErrBaseChanged), errors.Is(err, pkgbase.ErrChanged):
		return api.NoDelta{NoBase: 1}
	case errors.Is(err, errNoGain):
		return api.NoDelta{NoGain: 1}
	case errors.Is(err, rebuild.ErrOtherBytes):
		return api.NoDelta{Compressor: 1}
	case errors.Is(err, errUnable), errors.Is(err, rebuild.ErrProgram), errors.Is(err, rebuild.ErrTooSlow), errors.Is(err, rebuild.ErrMemory):
		return api.NoDelta{Unable: 1}
	}
	return api.NoDelta{Failed: 1}
}

// base is what this machine has of an earlier version of a file.
type base struct {
	// file is a file of the store. With installed it is the package that was installed, and may be zero.
	file      api.Content
	installed *pkgbase.Installed
	// onStick says that file is among the site's imported files. archive is the package that it is, or nil for a layer.
	onStick bool
	archive *pkgbase.Package
	// images has the layers of the images that the machine knows in the repository of a layer.
	images [][]api.Content
}

// hint is what the caller of a fetch knows besides the content. It travels in the context, which a fetch keeps.
type hint struct {
	base   *base       // nil for none
	list   *local.List // nil unless the content is an unpacked list
	secret bool        // neither neighbours nor other regions must be asked
	delta  bool        // the content is a delta; it is secret if that leads to a layer
}

func (h hint) purpose(c api.Content) meter.Purpose {
	return meter.OfContent(h.secret || c.Restricted())
}

type hintKey struct{}

// WithBase returns a context in which Open may rebuild content from a delta to an earlier layer. That is zero for a
// layer without a base, which is then counted. images has the layers of each known image of the repository.
func WithBase(ctx context.Context, layer api.Content, images [][]api.Content) context.Context {
	return context.WithValue(ctx, hintKey{}, hint{base: &base{file: layer, images: images}})
}

// KeepBases makes the mirror keep the files for which isBase returns true longer than others.
func (m *Mirror) KeepBases(isBase func(sha256 string) bool) { m.isBase.Store(&isBase) }

// Pays returns nil if this machine should rebuild a file in order to save bytes. program says that the rebuild needs xz or zstd.
func (m *Mirror) Pays(size, saving int64, program bool) error {
	if err := m.worthRebuilding(size, saving, program); err != nil || !program {
		return err
	}
	return fits(rebuild.ProgramMemory, m.memoryWhenIdle())
}

// worthRebuilding is Pays without regard to memory.
func (m *Mirror) worthRebuilding(size, saving int64, program bool) error {
	perMB := rebuild.TimeWithTokens
	if program {
		perMB = rebuild.TimeWithProgram
	}
	choice := m.linkChoice()
	switch {
	case choice.Mode == api.DeltasNever:
		return errOff
	case !choice.Pays(size, saving, perMB):
		return errFastLink
	case !program:
		return nil
	}
	if hasPrograms("xz") != nil && hasPrograms("zstd") != nil {
		return fmt.Errorf("%w: it has neither xz nor zstd", errUnable)
	}
	return nil
}

// thrifty reports whether the site's link must be spared, however fast the machine's downloads are. Behind a node that
// fetches on demand, they show only the speed of the local network.
func (m *Mirror) thrifty() bool { return m.cfg.Metered() || m.cfg.Nodes.OnDemand() }

// mayRebuild returns nil if this machine should ask for a delta from b to content.
func (m *Mirror) mayRebuild(c api.Content, b *base) error {
	pays := m.Pays
	if m.begun.has(c) {
		pays = m.worthRebuilding
	}
	switch err := pays(c.Size, deltaproto.ExpectedSaving(c.Size), b.installed != nil || b.archive != nil); {
	case err != nil || b.installed != nil || b.onStick:
		return err
	case b.file.SHA256 == "":
		return errNoLayer
	case !m.Has(b.file):
		return errEvicted
	}
	return nil
}

// memoryFor returns the bytes that a rebuild takes. Nodes up to 1.0.0 name only its programs.
func memoryFor(needs rebuild.Needs) int64 {
	if needs.Memory == 0 && len(needs.Programs) > 0 {
		return rebuild.ProgramMemory
	}
	return needs.Memory
}

// fits returns rebuild.ErrMemory if a rebuild needs more bytes than the machine can spare.
func fits(needed, spare int64) error {
	spare = max(spare, 0)
	if needed > spare {
		return fmt.Errorf("%w: the rebuild takes %s, and it can spare %s", rebuild.ErrMemory, api.Bytes(needed), api.Bytes(spare))
	}
	return nil
}

func hasPrograms(names ...string) error {
	for _, name := range names {
		if _, err := exec.LookPath(name); name != "xz" && name != "zstd" || err != nil {
			return fmt.Errorf("%w: it does not have the program %.20q", errUnable, name)
		}
	}
	return nil
}

// Alone runs a rebuild with these needs when no other one runs.
func (m *Mirror) Alone(ctx context.Context, needs rebuild.Needs, f func() error) error {
	select {
	case m.rebuilding <- struct{}{}:
		defer func() { <-m.rebuilding }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if err := hasPrograms(needs.Programs...); err != nil {
		return err
	}
	if spare, known := m.cfg.Memory(); known {
		if err := fits(memoryFor(needs), spare); err != nil {
			return err
		}
	}
	return f()
}

// scratch returns the path of the file that a rebuild uses.
func (m *Mirror) scratch() string { return filepath.Join(m.cfg.DataDir, "mirror", "scratch") }

// rebuild gets content as a delta to b. The caller has reserved room for the content.
func (m *Mirror) rebuild(ctx context.Context, c api.Content, b *base, p *contentstore.Progress) error {
	o, err := m.offer(ctx, c, b, m.formFor(c))
	if err != nil {
		return err
	}
	err = m.accept(ctx, o, b, p)
	if ctx.Err() != nil || !o.failsForKernel(err) {
		return err
	}
	o, err = m.offer(ctx, c, b, deltaproto.Compact) // that costs far less than the whole file
	if err != nil {
		return err
	}
	return m.accept(ctx, o, b, p)
}

// accept fetches a delta, and adds its result to the store.
func (m *Mirror) accept(ctx context.Context, o *offered, b *base, p *contentstore.Progress) error {
	c := o.req.Result
	if o.req.Installed != nil {
		m.begun.begin(c, o.Form.Known())
	}
	if err := m.fetchDelta(ctx, o.Delta, c.Restricted()); err != nil {
		return fmt.Errorf("get the delta: %w", err)
	}
	opened := false // a delta that this machine's disk has damaged may be good for the others
	err := m.store.Section(o.Delta.SHA256, func(patch *io.SectionReader) error {
		opened = true
		apply := func() error { return m.applyInTurn(ctx, o, b, patch, p) }
		return m.outlastShortage(ctx, c, apply, func() error { return m.stillNeeded(ctx, c) })
	})
	if ctx.Err() != nil || errors.Is(err, contentstore.ErrHeld) {
		return err // the next fetch finds the delta
	}
	m.begun.end(c)
	_ = m.store.Remove(o.Delta.SHA256) // or else it is evicted later
	if opened && isWrong(err) {
		o.req.Failed = true
		_, _ = m.postDelta(ctx, o.node, &o.req) // if this is lost, the next machine reports it
	}
	if err == nil {
		m.count(api.MirrorUsage{Rebuilt: 1, Saved: c.Size - o.Delta.Size})
		telemetry.For(ctx, m.log).Info("content rebuilt from a delta", "sha256", c.SHA256, "bytes", c.Size, "delta_bytes", o.Delta.Size, "form", string(o.Form.Known()))
	}
	return err
}

// applyInTurn applies a delta when no other rebuild runs.
func (m *Mirror) applyInTurn(ctx context.Context, o *offered, b *base, patch *io.SectionReader, p *contentstore.Progress) (err error) {
	c := o.req.Result
	o.Needs, err = rebuild.ReadNeeds(io.NewSectionReader(patch, 0, patch.Size()), c.Size) // it may need more than the node has said
	if err != nil {
		return err
	}
	return m.Alone(ctx, o.Needs, func() error {
		// The delta has waited for its turn, and its download may have shown a fast link.
		if err := m.canApply(c, o.Answer, c.Size); err != nil {
			return err
		}
		return m.apply(ctx, &o.req, b, io.NewSectionReader(patch, 0, patch.Size()), p)
	})
}

// stillNeeded returns an error once a rebuild that has to wait is no longer the best way to content.
func (m *Mirror) stillNeeded(ctx context.Context, c api.Content) error {
	if s := m.survey(ctx, c, nil); s.holder != "" && s.role != roleRebuilds {
		return errOvertaken
	}
	return m.worthRebuilding(c.Size, c.Size, true)
}

// isWrong reports whether a rebuild has failed because of its delta.
func isWrong(err error) bool { return rebuild.Wrong(err) || errors.Is(err, contentstore.ErrCorrupt) }

// canApply returns an error unless this machine has the disk space and programs for a delta, and a rebuild is worth a saving.
func (m *Mirror) canApply(c api.Content, a deltaproto.Answer, saving int64) error {
	if free := m.cfg.Free(); a.Needs.Scratch > free-c.Size-a.Delta.Size {
		return fmt.Errorf("%w: the disk has %s free", errUnable, api.Bytes(max(free, 0)))
	}
	return cmp.Or(m.worthRebuilding(c.Size, saving, len(a.Needs.Programs) > 0), hasPrograms(a.Needs.Programs...))
}

// fetchDelta gets a delta like any content: in a large site, several machines may rebuild a file. Neighbours must
// not hear of a delta to a layer.
func (m *Mirror) fetchDelta(ctx context.Context, delta api.Content, secret bool) error {
	for {
		state, err := m.obtain(context.WithValue(ctx, hintKey{}, hint{secret: secret, delta: true}), delta)
		if ctx.Err() != nil {
			m.fetches.StopUnwanted()
		}
		if err != nil || state.Ready {
			return err
		}
	}
}

// apply adds the result of a delta to the store.
func (m *Mirror) apply(ctx context.Context, req *deltaproto.Request, b *base, patch io.Reader, p *contentstore.Progress) (err error) {
	from := func(base rebuild.Base) error {
		return m.add(ctx, req.Result, func(w io.Writer) error {
			return rebuild.Apply(ctx, counted{w, p}, base, req.Result.Size, patch, m.scratch())
		})
	}
	if b.installed != nil {
		err = from(rebuild.Unpacked(func(add func(*io.SectionReader) error) error { return b.installed.Each(ctx, req.Installed, add) }))
	} else {
		opening := m.store.Section(b.file.SHA256, func(file *io.SectionReader) error {
			err = m.withFileAsBase(ctx, file, req.Installed, from)
			return nil
		})
		if durable.DiskFailed(opening) {
			return opening
		}
		if opening != nil {
			return fmt.Errorf("%w: %s", ErrBaseChanged, opening.Error()) // a damaged base says nothing about the delta
		}
	}
	if err != nil && !isWrong(err) {
		return fmt.Errorf("%w: %w", errUnable, err)
	}
	return err
}

// reserve makes room for content, and keeps the layer that it replaces if there is room for both.
func (m *Mirror) reserve(c api.Content, b *base) (release func(), err error) {
	if b != nil && b.installed == nil && b.file.SHA256 != "" {
		if letGo, err := m.store.Reserve(b.file.SHA256, 1); err == nil {
			if release, err := m.store.Reserve(c.SHA256, c.Size); err == nil {
				return func() { release(); letGo() }, nil
			}
			letGo()
		}
	}
	return m.store.Reserve(c.SHA256, c.Size)
}

// counted is a writer that counts as progress.
type counted struct {
	w io.Writer
	p *contentstore.Progress
}

// Write implements io.Writer.
func (c counted) Write(b []byte) (int, error) {
	c.p.Add(int64(len(b)))
	return c.w.Write(b)
}
