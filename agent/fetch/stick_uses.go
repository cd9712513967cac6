package fetch

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"redflag/agent/local"
	"redflag/internal/backoff"
	"redflag/internal/text"
)

const (
	// pathUses is the route at which a machine tells a neighbour what its commands do with some versions.
	pathUses = local.PathImports + "/uses"
	// settleTime is how long commands get to act on an import, before they are asked what they do.
	settleTime = 3 * time.Second
	// maxStatus bounds what a neighbour says about a version, in bytes.
	maxStatus = 600
)

// endImport makes the site's commands look at the imported files, and says what they do with the versions of the stick.
func (m *Mirror) endImport(ctx context.Context, carried local.Carried) (local.Imported, error) {
	m.noteImport()
	m.ownBases() // neighbours would not wait for the first reading
	done := local.Imported{Neighbours: m.tellOfImports(ctx)}
	if len(carried.Versions) == 0 {
		return done, nil
	}
	backoff.Sleep(ctx, settleTime)
	statuses, _ := m.ownUses(ctx, carried) // it does not fail
	if slices.Contains(statuses, "") {
		m.addUsesOfNeighbours(ctx, carried, statuses)
	}
	unasked := local.Unasked + " yet; the files are used when one arrives"
	if m.pollsFail() {
		unasked = local.Unasked + ", and none can arrive until the link is back; the files are used then"
	}
	for i, v := range carried.Versions {
		v.Status = cmp.Or(statuses[i], unasked)
		done.Versions = append(done.Versions, v)
	}
	return done, nil
}

// ownUses returns Commands.UseOf for each version.
func (m *Mirror) ownUses(_ context.Context, carried local.Carried) ([]string, error) {
	statuses := make([]string, len(carried.Versions))
	if commands := m.commands.Load(); commands != nil {
		for i, v := range carried.Versions {
			statuses[i] = (*commands).UseOf(v.Artifact, v.Version)
		}
	}
	return statuses, nil
}

// addUsesOfNeighbours fills the empty statuses with what a neighbour says.
func (m *Mirror) addUsesOfNeighbours(ctx context.Context, carried local.Carried, statuses []string) {
	var mu sync.Mutex
	var all errgroup.Group
	all.SetLimit(maxNeighbours)
	for id, addr := range m.cfg.Swarm.Neighbours(ctx) {
		if m.paused(addr) {
			continue
		}
		all.Go(func() error {
			var theirs []string
			_ = m.askNeighbour(ctx, addr, http.MethodPost, pathUses, carried, &theirs) // earlier versions do not know the question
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
	_ = all.Wait() // none fails
}
