package fetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/net/meter"
	"redflag/p2p/contentstore"
	"redflag/payload/delta"
)

// Lists of packages change a little every day, but a delta works only between their unpacked forms. Most sources do not offer
// that form, so it can only come from the cache, a neighbour or a delta. Otherwise the package manager asks for the packed list,
// which is downloaded like any other file.

// storeUpload handles a package manager's upload of a file that it already has, such as its current list of packages, and adds
// the file to the cache.
func (ca *cache) storeUpload(w http.ResponseWriter, r *http.Request) {
	size, _ := strconv.ParseInt(r.URL.Query().Get(local.ParamSize), 10, 64) // Validate refuses 0
	c := api.Content{SHA256: r.PathValue("sha256"), Size: size}
	err := c.Validate()
	if err == nil && ca.has(c) {
		_, err = io.Copy(io.Discard, io.LimitReader(r.Body, size))
	} else if err == nil {
		err = ca.add(r.Context(), c, r.Body)
		if err == nil {
			modified, _ := time.Parse(time.RFC3339, r.URL.Query().Get(local.ParamModified))
			ca.store.SetModified(c.SHA256, modified)
		}
	}
	writeJSON(w, struct{}{}, err)
}

// unpackedList is an unpacked list of packages on its way into the cache. It implements wantedFile. Only a neighbour or a
// delta can provide it. Otherwise the download ends with contentstore.ErrDeclined, and the caller asks for the packed list.
type unpackedList struct{ *cachedFile }

// stickHelps reports whether a USB stick has brought the packed form of the list.
func (l unpackedList) stickHelps(ctx context.Context) bool {
	return l.sticks.has(ctx, l.file.list.Packed)
}

// fromCache looks for the unpacked list in the cache. If the cache has the packed list, the function declines the download,
// because the caller can unpack that list itself.
func (l unpackedList) fromCache(ctx context.Context) (Source, error) {
	if l.cache.has(l.file.list.Packed) {
		return tryNext, contentstore.ErrDeclined
	}
	return l.cachedFile.fromCache(ctx)
}

// copyOrElectRebuilder copies the list from a neighbour that has it. Otherwise it agrees with the neighbours on whether this machine
// fetches the delta.
func (l unpackedList) copyOrElectRebuilder(ctx context.Context) (from Source, _ error) {
	list := l.file.list
	if list.Packed.Size >= deltaproto.LeastSize && l.cache.has(list.Base) {
		l.inSite.whyWhole = l.rebuilds.checkDeltaPaysOff(0, 0, false) // on any link: a patch takes less time than the unpacking that it replaces
		l.inSite.rebuilds = l.inSite.whyWhole == nil
	}
	s := l.elections.electRebuilder(ctx, l.download, l.file.Content, l.inSite.rebuilds, l.addToCache(ctx))
	if s.role == roleLends {
		l.countCopy(list.Packed.Size)
		l.cache.store.SetModified(l.file.SHA256, s.modified)
		from = Source{Neighbour, s.holder}
	} else if s.holder != "" {
		from = l.copyFromChosenNeighbour(ctx, s)
	}
	if from != tryNext {
		l.cfg.Meter.Got(list.Packed.Size)
	}
	return from, nil
}

// fromDelta rebuilds the list from a delta, unless the site has the packed list. There is no further source for an unpacked list,
// so without a delta the function declines the download.
func (l unpackedList) fromDelta(ctx context.Context) (Source, error) {
	list := l.file.list
	whyWhole := l.inSite.whyWhole
	if l.inSite.rebuilds && !l.siteHas(ctx, list.Packed) {
		whyWhole = l.deltas.patchList(ctx, l.download, l.file.Content, list, l.progress)
		if whyWhole == nil {
			l.cfg.Meter.Got(list.Packed.Size)
			return Source{Kind: Delta}, nil
		}
	}
	if whyWhole != nil && ctx.Err() == nil && !errors.Is(whyWhole, contentstore.ErrHeld) {
		l.usage.recordNoDelta(ctx, list.Packed, whyWhole)
	}
	return tryNext, contentstore.ErrDeclined
}

// patchList asks a node for the delta from an earlier list of packages to the list c, applies it, and adds c to the cache.
func (dl *deltas) patchList(ctx context.Context, d *download, c api.Content, l *local.List, p *contentstore.Progress) error {
	req := deltaproto.Request{Result: l.Packed, Base: l.BasePacked, Unpacked: true}
	var node string
	var a deltaproto.Answer
	err := dl.reach.retryOverLink(ctx, d, func(ctx context.Context) (err error) {
		asking, stop := dl.rebuilds.withDeltaTimeout(ctx, l.Packed.Size)
		defer stop()
		node, a, err = dl.askNodes(asking, d, &req)
		if err != nil {
			return cmp.Or(context.Cause(asking), err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := dl.fetch(ctx, d, node, a.Delta, false); err != nil {
		return fmt.Errorf("get the delta: %w", err)
	}
	var applying error // unlike the errors of Section, this error may be the delta's fault
	err = dl.cache.store.Section(a.Delta.SHA256, func(patch *io.SectionReader) error {
		return dl.cache.store.Section(l.Base.SHA256, func(base *io.SectionReader) error {
			applying = dl.cache.addWritten(ctx, c, func(w io.Writer) error { return delta.Apply(progressWriter{w, p}, base, base.Size(), c.Size, patch) })
			return applying
		})
	})
	req.Failed = isDeltaWrong(applying)
	if req.Failed {
		_, _ = dl.post(ctx, d, node, &req) // if this report is lost, the next machine sends one
	}
	if err != nil {
		return err
	}
	dl.cache.store.SetModified(c.SHA256, a.Modified)
	dl.usage.record(meter.Packages, api.MirrorUsage{Rebuilt: 1, Saved: l.Packed.Size - a.Delta.Size})
	return nil
}

// listPatience is how long a node may take for the delta to a list, beyond the time of the whole download.
const listPatience = time.Minute

// withDeltaTimeout limits the wait for a node to make the delta for a package list of size bytes. The limit is a little longer
// than the download of the whole list would take. There is no limit if bytes on the link must be saved.
func (r *rebuilds) withDeltaTimeout(ctx context.Context, size int64) (context.Context, context.CancelFunc) {
	if r.mustSaveBytes() || r.limits.Settings().Get(api.SettingAgentDeltas) == api.DeltasAlways {
		return context.WithCancel(ctx)
	}
	speed := cmp.Or(r.limits.Speed(), ratePerDownload).BytesPerSecond()
	return context.WithTimeoutCause(ctx, listPatience+time.Duration(float64(size)/speed*float64(time.Second)), errFastLink)
}
