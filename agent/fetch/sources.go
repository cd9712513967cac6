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

// wantedFile is a file that the agent is getting: a payload, or a package, list or layer for the cache. Each "from" method
// tries one source, and stores the file if that has it. Otherwise it returns tryNext, or an error that ends the download.
type wantedFile interface {
	fromLocalStore(context.Context) (Source, error)
	fromStick(context.Context) (Source, error)
	// fromNeighbour asks the site's other machines, and decides with them whether this machine gets a delta.
	fromNeighbour(context.Context) (Source, error)
	fromDelta(context.Context) (Source, error)
	// fromLeader waits for a neighbour that is better placed to download the file, and copies it from there.
	fromLeader(context.Context) (Source, error)
	fromNode(context.Context) (Source, error)
	// fromOutside tries the sources outside the region: the origin, and then the nodes of other regions.
	fromOutside(context.Context) (Source, error)
	// stickHelps reports whether the site has imported the file, or a better base for a delta to it.
	stickHelps(context.Context) bool
}

// fromFirstSource tries the sources of a file in order, the cheapest first. No other function knows that order.
func fromFirstSource(ctx context.Context, file wantedFile) (Source, error) {
	for _, try := range []func(context.Context) (Source, error){
		file.fromLocalStore,
		file.fromStick,
		file.fromNeighbour,
		file.fromDelta,
		file.fromLeader,
		file.fromNode,
		file.fromOutside,
	} {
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
