package fetch

import (
	"context"
	"errors"

	"redflag/internal/deltas/deltaproto"
	"redflag/p2p/contentstore"
)

// Lists of packages change a little every day, but a delta works only between their unpacked forms. Most sources do not offer
// that form, so it can only come from the cache, a neighbour or a delta. Otherwise the package manager asks for the packed list,
// which is downloaded like any other file.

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
