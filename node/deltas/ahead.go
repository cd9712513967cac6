package deltas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/secreturl"
	"redflag/internal/deltas/archives"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/pkgbase"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/distro/sources"
	"redflag/node/nodes"
)

const (
	pathForecast = "/v1/mesh/deltas/forecast"
	// maxEarlier is the number of earlier versions of a package from which deltas are made ahead, the newest first.
	maxEarlier = 3
	// aheadLife is how long the outcomes of work ahead are remembered.
	aheadLife = time.Hour
	// sizeLife replaces it for a delta, because the price of a set needs its size for as long as the set is rolled out.
	sizeLife = 60 * 24 * time.Hour
)

// ahead is the work on patch sets that no machine has requested yet.
type ahead struct {
	running sync.Mutex // held while a set is worked on

	mu    sync.Mutex
	pairs map[pair]outcome
}

// pair is a package of a patch set, by its SHA-256, an earlier version that machines have, and the form that they want.
type pair struct {
	result string
	base   pkgbase.Package
	form   deltaproto.Form
}

type outcome struct {
	deltaproto.Answer
	at     time.Time
	supply supply // of the base, from before the attempt
}

func (o outcome) expired() bool {
	if o.Outcome == deltaproto.Ready {
		return time.Since(o.at) > sizeLife
	}
	return o.Outcome != deltaproto.Pending && time.Since(o.at) > aheadLife
}

// settled reports whether another attempt cannot do better. After a failure it may: a node was slow, or short of disk space.
func (o outcome) settled() bool {
	return o.Outcome == deltaproto.Ready || o.Outcome == deltaproto.NoGain || o.Outcome == deltaproto.Compressor
}

// Prepare starts to make the deltas for an approved patch set, also those that its preview could not make.
func (d *Deltas) Prepare(set *api.PatchSet) { d.forecast(set, true) }

// Forecast starts to make the deltas for a patch set in all regions, and says how far they are.
func (d *Deltas) Forecast(r *http.Request, set api.PatchSet) (any, error) {
	if err := set.Validate(); err != nil {
		return nil, err
	}
	all := []api.DeltaForecast{d.forecast(&set, false)}
	for _, a := range nodes.Ask[api.DeltaForecast](r.Context(), d.cfg.Nodes, nodes.Request{Path: pathForecast, Body: set, Within: requestWait, Ahead: true}) {
		if i := slices.IndexFunc(all, func(f api.DeltaForecast) bool { return f.Region == a.Value.Region }); i >= 0 {
			all[i].Add(a.Value)
		} else {
			all = append(all, a.Value)
		}
	}
	slices.SortFunc(all, func(a, b api.DeltaForecast) int { return cmp.Compare(a.Region, b.Region) })
	return all, nil
}

// MeshForecast is Forecast for the packages for which this node is responsible.
func (d *Deltas) MeshForecast(_ *http.Request, set api.PatchSet) (any, error) {
	if err := set.Validate(); err != nil {
		return nil, err
	}
	return d.forecast(&set, false), nil
}

// forecast sums up this node's deltas for a set, and starts to make the missing ones. Machines may never want a set that
// is not approved, so it starts for one only if the node may fetch packages ahead.
func (d *Deltas) forecast(set *api.PatchSet, approved bool) api.DeltaForecast {
	if d.cfg.Mirror.OnDemand() {
		return api.DeltaForecast{Region: d.cfg.Replica.Region}
	}
	start := approved || !d.thrifty() && d.cfg.Replica.Settings().Bool(api.SettingChangelogs)
	out, earlier := api.DeltaForecast{Region: d.cfg.Replica.Region}, d.earlierVersions()
	forms := d.wantedForms()
	var missing []pair
	d.ahead.mu.Lock()
	defer d.ahead.mu.Unlock()
	maps.DeleteFunc(d.ahead.pairs, func(_ pair, o outcome) bool { return o.expired() })
	d.forgetMissingBasesLocked()
	for _, p := range set.Packages {
		if p.SHA256 == "" || p.Size < deltaproto.LeastSize || !d.cfg.Mirror.Responsible(p.Content) {
			continue
		}
		var answers []deltaproto.Answer
		for _, wanted := range pairsOf(p.SHA256, earlier(p), forms) {
			o, ok := d.ahead.pairs[wanted]
			if !ok && start || approved && !o.settled() {
				o = outcome{Answer: deltaproto.Answer{Outcome: deltaproto.Pending}}
				d.ahead.pairs[wanted] = o
				missing = append(missing, wanted)
			}
			answers = append(answers, o.Answer)
		}
		count(&out, p.Size, answers)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(missing) > 0 && d.ctx.Err() == nil {
		d.work.Go(func() {
			// Jobs and the mirror's fetches remember a failure of the preview for retryAfter, so an approval tries twice.
			if left := d.makeAhead(d.ctx, set, missing); approved && len(left) > 0 && backoff.Sleep(d.ctx, retryAfter+time.Second) {
				d.makeAhead(d.ctx, set, left)
			}
		})
	}
	return out
}

// count adds a package with the answers for its earlier versions to a forecast.
func count(f *api.DeltaForecast, size int64, answers []deltaproto.Answer) {
	has := func(o deltaproto.Outcome) bool {
		return slices.ContainsFunc(answers, func(a deltaproto.Answer) bool { return a.Outcome == o })
	}
	var sizes []int64
	for _, a := range answers {
		if isForAll(a) {
			sizes = append(sizes, a.Delta.Size)
		}
	}
	switch {
	case has(deltaproto.Pending):
		f.Pending++
	case len(sizes) > 0:
		f.Deltas++
		f.Saved += size - slices.Max(sizes)
	case has(deltaproto.Ready):
		f.ForSome++
	case has(deltaproto.Compressor):
		f.NoDelta.Compressor++
	case has(deltaproto.NoGain):
		f.NoDelta.NoGain++
	case has(deltaproto.Failed):
		f.NoDelta.Failed++
	case has(deltaproto.NoBase):
		f.NoDelta.NoBase++
	}
}

// isForAll reports whether an answer has a delta that estimates may count. If only some machines can use a delta, a node
// does not know which.
func isForAll(a deltaproto.Answer) bool {
	return a.Outcome == deltaproto.Ready && !rebuild.OnlyForSome(a.Probes)
}

// earlierVersions returns a function that lists the installed versions from which machines would get to a package.
func (d *Deltas) earlierVersions() func(api.PatchPackage) []pkgbase.Package {
	families := map[pkgbase.Package][]pkgbase.Package{}
	for p := range d.installed() {
		families[p.Family()] = append(families[p.Family()], p)
	}
	return func(of api.PatchPackage) []pkgbase.Package {
		p := pkgbase.Of(of)
		all := slices.DeleteFunc(p.Bases(families[p.Family()]), func(old pkgbase.Package) bool { return !old.Older(p) })
		return all[:min(len(all), maxEarlier)]
	}
}

// makeAhead makes deltas one after the other, so that those which machines request get their turn in between.
// It returns the pairs that failed, except those whose earlier version no source has.
func (d *Deltas) makeAhead(ctx context.Context, set *api.PatchSet, pairs []pair) (left []pair) {
	d.ahead.running.Lock()
	defer d.ahead.running.Unlock()
	offered := sync.OnceValues(func() (map[pkgbase.Package]api.Content, error) { return d.offered(ctx, set, pairs) })
	supplyOf := d.supplies()
	for _, p := range pairs {
		result := set.Packages[slices.IndexFunc(set.Packages, func(x api.PatchPackage) bool { return x.SHA256 == p.result })].Content
		base, err := d.fetchInstalled(ctx, p.base, result, offered)
		a, again := deltaproto.Answer{Outcome: deltaproto.NoBase}, true
		switch log := d.log.With("package", p.base.Name, "version", p.base.Version); {
		case err == nil:
			a = d.makePackage(ctx, log, result, p, base)
		case !errors.Is(err, archives.ErrMissing):
			a = notMade(log, baseError(err))
		default:
			again = false
		}
		o := outcome{a, time.Now(), supplyOf(p.base)}
		d.ahead.mu.Lock()
		d.ahead.pairs[p] = o
		d.ahead.mu.Unlock()
		if again && !o.settled() {
			left = append(left, p)
		}
	}
	return left
}

// offered returns the files of the earlier versions that the sources of a set still have. An error means that
// some of their lists were not read; the files of the others are valid.
func (d *Deltas) offered(ctx context.Context, set *api.PatchSet, pairs []pair) (files map[pkgbase.Package]api.Content, unread error) {
	files = map[pkgbase.Package]api.Content{}
	for _, p := range pairs {
		files[p.base] = api.Content{}
	}
	open := func(c api.Content) (io.ReadCloser, error) {
		if err := d.cfg.Mirror.Keep(ctx, c); err != nil {
			return nil, err
		}
		return d.cfg.Mirror.Content(c)
	}
	for i := range set.Indexes {
		err := sources.Offers(&set.Indexes[i], open, func(o sources.Offer) {
			p := pkgbase.Of(api.PatchPackage{Name: o.Name, Version: o.Version, Arch: o.Arch, Content: o.File})
			if _, wanted := files[p]; wanted && o.File.Validate() == nil {
				files[p] = o.File
			}
		})
		if err != nil {
			unread = errors.Join(unread, secreturl.Error(fmt.Errorf("read the lists of %s: %w", set.Indexes[i].Origins[0], err)))
		}
	}
	return files, unread
}

// makePackage makes the delta for machines that have all files of a package. If there are machines without
// documentation, it makes theirs too.
func (d *Deltas) makePackage(ctx context.Context, log hclog.Logger, result api.Content, p pair, file api.Content) deltaproto.Answer {
	name := pkgbase.Name{Package: p.base}
	err := d.cfg.Mirror.Store().Section(file.SHA256, func(src *io.SectionReader) (err error) {
		name.List, err = pkgbase.ListOf(ctx, src)
		return err
	})
	if err != nil {
		return notMade(log, baseError(err))
	}
	a := d.await(ctx, &deltaproto.Request{Result: result, Base: file, Installed: &name, Form: p.form})
	d.mu.Lock()
	slim := name
	slim.Slim = d.slim
	d.mu.Unlock()
	if slim.Slim {
		d.await(ctx, &deltaproto.Request{Result: result, Base: file, Installed: &slim, Form: p.form})
	}
	return a
}

// PrepareLayer makes the delta between two public layers, if it is worth it, and returns when that is done.
func (d *Deltas) PrepareLayer(ctx context.Context, base, result api.Content) {
	if result.Size >= deltaproto.LeastSize && !d.cfg.Mirror.OnDemand() {
		d.await(ctx, &deltaproto.Request{Result: result, Base: base})
	}
}

// await returns the outcome for a pair. It makes the delta on the node's own behalf if necessary.
func (d *Deltas) await(ctx context.Context, req *deltaproto.Request) deltaproto.Answer {
	req.Version = rebuild.Version
	if a, ok := d.known(req); ok {
		return a
	}
	if j, err := d.start(ctx, req, ""); err == nil {
		select {
		case <-j.done:
			return j.answer
		case <-ctx.Done():
		}
	}
	return deltaproto.Answer{Outcome: deltaproto.Failed}
}
