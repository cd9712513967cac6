package fetch

import (
	"cmp"
	"context"
	"errors"
	"time"

	"redflag/internal/base/backoff"
)

// SourceKind is a kind of place from which a file can come. The zero value means that the file has not arrived.
type SourceKind int

// The kinds of sources.
const (
	LocalStore SourceKind = iota + 1
	Stick
	Neighbour
	Delta
	Node // or the swarm, with the help of a node
	Upstream
	OtherRegion
)

// Source says where a file has come from.
type Source struct {
	Kind SourceKind
	// ID names the neighbour or the node, if there was a single one.
	ID string
}

var sourceNames = map[SourceKind]string{
	LocalStore: "local store", Stick: "stick", Neighbour: "neighbour", Delta: "delta", Node: "node", Upstream: "origin", OtherRegion: "another region",
}

// String returns the source as the log shows it.
func (s Source) String() string { return cmp.Or(s.ID, sourceNames[s.Kind]) }

// tryNext is the result of a step that has not got the file, so that the next source is tried.
var tryNext Source

// step tries one source, and stores the file if that has it. Otherwise it returns tryNext, or an error that ends the download.
// A step may also decide something for the steps after it.
type step func(context.Context) (Source, error)

// wantedFile is a file that the agent is getting: a payload, or a package, list or layer for the cache.
type wantedFile interface {
	// steps lists the sources of the file, the cheapest first. No other function knows that order.
	steps() []step
	// stickHelps reports whether the site has imported the file, or a better base for a delta to it.
	stickHelps(context.Context) bool
}

// steps implements wantedFile. A payload has no origin, and its swarm includes neighbours, nodes and other regions.
func (p *payload) steps() []step {
	return []step{
		p.fromOwnBinary,
		p.fromStick,
		p.stopIfLocalOnly,
		p.chooseDelta,
		p.fromDelta,
		p.fromRebuildingNeighbour,
		p.fromSwarm,
	}
}

// steps implements wantedFile.
func (c *cachedFile) steps() []step {
	return []step{
		c.fromCache,
		c.fromStick,
		c.copyOrElectRebuilder,
		c.fromDelta,
		c.fromFetchingNeighbour,
		c.fromNodeOrSwarm,
		c.fromOriginOrOtherRegion,
	}
}

// steps implements wantedFile. Sticks, nodes and origins have only the packed list.
func (l unpackedList) steps() []step {
	return []step{
		l.fromCache,
		l.copyOrElectRebuilder,
		l.fromDelta,
	}
}

// fromFirstSource takes the steps of a file in order, until one of them has got the file or fails.
func fromFirstSource(ctx context.Context, file wantedFile) (Source, error) {
	for _, try := range file.steps() {
		from, err := try(ctx)
		if from != tryNext || err != nil {
			return from, err
		}
	}
	return tryNext, errors.New("no source has the file")
}

// get downloads a file from its cheapest source. If somebody meanwhile imports a USB stick with the file, or with a better base
// for a delta, get interrupts the download and begins again.
func (f *Fetcher) get(ctx context.Context, sha256 string, file wantedFile) (Source, error) {
	for {
		attempt, stop := context.WithCancelCause(ctx)
		before := f.sticks.imports.Load()
		go func() {
			for range backoff.Rounds(attempt, time.Second, &f.sticks.news) {
				if f.sticks.imports.Load() != before && file.stickHelps(attempt) {
					stop(errImported)
				}
			}
		}()
		from, err := fromFirstSource(attempt, file)
		stop(nil)
		f.elections.roles.Delete(sha256) // the neighbours must no longer count on this machine
		if err == nil || !errors.Is(context.Cause(attempt), errImported) {
			return from, err
		}
		backoff.Sleep(ctx, time.Second) // the neighbours stop too; otherwise this machine would join their download again
	}
}
