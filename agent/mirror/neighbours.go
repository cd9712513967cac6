package mirror

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/p2p/contentstore"
	"redflag/p2p/plan"
)

// Small content is not worth a swarm, but should still cross a site's link only once. So a machine
// requests it from a neighbour that has it or is fetching it from a node or, failing that, from the
// content's keeper. All machines compute the same ranking, and none requests content from a keeper
// ranked below itself, so two machines never wait for each other.

const (
	// neighbourWait is how long neighbours may take to say whether they have content, and
	// neighbourPause is how long a neighbour is skipped after it took longer.
	neighbourWait  = 3 * time.Second
	neighbourPause = time.Minute
	// lendTime is how long a neighbour may take to fetch and send content.
	lendTime = 2 * time.Minute
	// maxNeighbours is how many neighbours are asked for each file.
	maxNeighbours = 16
)

// fromNeighbour gets small content from a neighbour. ok is false if this machine has to fetch it.
func (m *Mirror) fromNeighbour(ctx context.Context, c api.Content, p *contentstore.Progress) (id string, ok bool) {
	neighbours := m.cfg.Swarm.Neighbours(ctx)
	if c.Size > api.SmallContent {
		return "", false
	}
	maps.DeleteFunc(neighbours, func(_, addr string) bool { return m.paused(addr) })
	if id = m.lender(ctx, neighbours, c); id == m.cfg.ID {
		return "", false
	}
	ctx, cancel := context.WithTimeout(ctx, lendTime)
	defer cancel()
	_, err := m.store.Pull(ctx, contentstore.Source{Client: m.neighbour(neighbours[id]), Patience: patience}, c, p)
	return id, err == nil
}

func (m *Mirror) neighbour(addr string) *api.Client {
	return api.MemberClient(m.neighbours, "https://"+addr)
}

// lender returns the first neighbour that says it has the content. Otherwise it returns the keeper, chosen
// among this machine and the neighbours that answer.
func (m *Mirror) lender(ctx context.Context, neighbours map[string]string, c api.Content) string {
	type answer struct {
		id  string
		err error
	}
	ids := plan.Ranked(c.SHA256, slices.Collect(maps.Keys(neighbours)))
	ids = ids[:min(len(ids), maxNeighbours)]
	answers := make(chan answer, len(ids))
	for _, id := range ids {
		go func() { answers <- answer{id, m.ask(ctx, neighbours[id], c)} }()
	}
	candidates := []string{m.cfg.ID}
	for range ids {
		switch a := <-answers; {
		case a.err == nil:
			return a.id
		case api.CodeOf(a.err) == api.CodeNotFound:
			candidates = append(candidates, a.id)
		}
	}
	return plan.Keeper(c.SHA256, candidates)
}

// ask returns nil if a neighbour has the content. A machine that is switched off must not delay every
// package, so the request outlives the fetch, and a neighbour that is too slow is skipped for a while.
func (m *Mirror) ask(ctx context.Context, addr string, c api.Content) error {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), neighbourWait)
	defer cancel()
	err := m.neighbour(addr).Do(ctx, http.MethodPost, contentstore.PathContents+"?have=true", c, nil)
	if err != nil && api.CodeOf(err) != api.CodeNotFound && time.Since(began) > neighbourWait/2 {
		m.mu.Lock()
		defer m.mu.Unlock()
		maps.DeleteFunc(m.silent, func(_ string, until time.Time) bool { return began.After(until) })
		m.silent[addr] = time.Now().Add(neighbourPause)
	}
	return err
}
