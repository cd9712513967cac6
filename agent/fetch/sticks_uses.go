package fetch

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"redflag/agent/fetch/local"
	"redflag/internal/base/backoff"
	"redflag/internal/base/text"
)

const (
	// pathUses is the route at which a machine tells a neighbour what its commands do with some versions.
	pathUses = local.PathImports + "/uses"
	// settleTime is how long commands get to act on an import, before they are asked what they do.
	settleTime = 3 * time.Second
	// maxStatus bounds what a neighbour says about a version, in bytes.
	maxStatus = 600
)

// endImport finishes the import of a USB stick. It wakes the downloads of this machine and its neighbours, and reports what the
// machines do with each version on the stick.
func (s *sticks) endImport(ctx context.Context, carried local.Carried) (local.Imported, error) {
	s.wakeAfterImport()
	s.ownBases() // fill the cache now: neighbours would time out on the slow first read
	done := local.Imported{Neighbours: s.announce(ctx)}
	if len(carried.Versions) == 0 {
		return done, nil
	}
	backoff.Sleep(ctx, settleTime)
	statuses, _ := s.describeVersionUses(ctx, carried) // describeVersionUses never fails
	if slices.Contains(statuses, "") {
		s.addUsesOfNeighbours(ctx, carried, statuses)
	}
	unasked := local.Unasked + " yet; the files are used when one arrives"
	if s.jobs.pollsFail() {
		unasked = local.Unasked + ", and none can arrive until the link is back; the files are used then"
	}
	for i, v := range carried.Versions {
		v.Status = cmp.Or(statuses[i], unasked)
		done.Versions = append(done.Versions, v)
	}
	return done, nil
}

// describeVersionUses returns, for each version on a USB stick, a text that says what this machine does with the version. The text is
// empty if the machine has no use for the version.
func (s *sticks) describeVersionUses(_ context.Context, carried local.Carried) ([]string, error) {
	statuses := make([]string, len(carried.Versions))
	for i, v := range carried.Versions {
		statuses[i] = s.jobs.describeUse(v.Artifact, v.Version)
	}
	return statuses, nil
}

// addUsesOfNeighbours asks the neighbours what they do with the versions on a USB stick, and fills the empty statuses with
// their answers.
func (s *sticks) addUsesOfNeighbours(ctx context.Context, carried local.Carried, statuses []string) {
	var mu sync.Mutex
	var all errgroup.Group
	all.SetLimit(maxNeighbours)
	for id, addr := range s.neighbours.addrs(ctx) {
		if s.neighbours.isSkipped(addr) {
			continue
		}
		all.Go(func() error {
			var theirs []string
			_ = s.neighbours.ask(ctx, addr, http.MethodPost, pathUses, carried, &theirs) // without an answer, theirs stays empty
			mu.Lock()
			defer mu.Unlock()
			for i, status := range theirs[:min(len(theirs), len(statuses))] {
				if statuses[i] == "" && status != "" {
					statuses[i] = text.Printable(text.Head(status, maxStatus) + " (on " + id + ")")
				}
			}
			return nil
		})
	}
	_ = all.Wait() // no goroutine returns an error
}
