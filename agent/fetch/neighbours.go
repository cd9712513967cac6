package fetch

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/backoff"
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
	// maxNeighbours is how many neighbours are asked for each file.
	maxNeighbours = 16
)

// holding is the answer of a machine that has content, or is going to. Without a role it gets the whole file.
type holding struct {
	Role role `json:"role,omitempty"`
	// Seeds says that the whole file has arrived. Agents up to 0.4.0 never say so.
	Seeds bool `json:"seeds,omitempty"`
	// Done is how many bytes a machine with the role roleRebuilds has of the file, or of its delta.
	Done int64 `json:"done,omitempty"`
	// Modified is the origin's time of content that it lends.
	Modified time.Time `json:"modified,omitzero"`
}

// survey is what the neighbours have said about content.
type survey struct {
	addrs map[string]string // by ID
	// holder is the first neighbour that has the content or is getting it; "" for none. A survey ends at
	// a holder, so offering and answering are complete only without one.
	holder   string
	role     role      // of holder
	modified time.Time // as holder has said
	// offering are the neighbours with the role roleOffers, and answering all that have answered.
	offering, answering []string
	asking              bool // one has the role roleAsks
}

// fromNeighbour gets small content from the neighbour that has it, or else from its keeper. id is "" if this
// machine has to fetch it.
func (m *Mirror) fromNeighbour(ctx context.Context, c api.Content, s survey, p *contentstore.Progress) (id string) {
	id = cmp.Or(s.holder, plan.Keeper(c.SHA256, append(s.answering, m.cfg.ID)))
	if c.Size > api.SmallContent || id == m.cfg.ID {
		return ""
	}
	err := m.overLink(ctx, func(ctx context.Context) error {
		err := m.pullFrom(ctx, s.addrs[id], c, p)
		if interrupted(err) && m.Patient(ctx) {
			_ = m.checkLink(ctx) // the neighbour's word is not enough for a wait
		}
		return err
	})
	if err != nil {
		return ""
	}
	m.count(api.MirrorUsage{Contents: 1, FromPeers: c.Size})
	return id
}

// pullFrom gets small content from a neighbour, at which it may have to wait for its turn. The neighbour has failed
// after siteTime in which this machine has got no file at all.
func (m *Mirror) pullFrom(ctx context.Context, addr string, c api.Content, p *contentstore.Progress) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for got := int64(-1); got != m.Transfer().Done && ctx.Err() == nil; {
			got = m.Transfer().Done
			backoff.Sleep(ctx, siteTime)
		}
		cancel(errUndelivered)
	}()
	_, err := m.store.Pull(ctx, contentstore.Source{Client: m.neighbour(addr), Patience: m.cfg.Swarm.Patience}, c, p)
	return err
}

func (m *Mirror) neighbour(addr string) *api.Client {
	return api.MemberClient(m.neighbours, "https://"+addr)
}

// reply is what a neighbour has said about content.
type reply struct {
	id string
	holding
	err error
}

// askAll asks the neighbours about content, except for those in skip. It returns their addresses by ID, and their
// replies as they arrive.
func (m *Mirror) askAll(ctx context.Context, c api.Content, skip []string) (map[string]string, iter.Seq[reply]) {
	addrs := m.cfg.Swarm.Neighbours(ctx)
	maps.DeleteFunc(addrs, func(id, addr string) bool { return m.paused(addr) || slices.Contains(skip, id) })
	ids := plan.Ranked(c.SHA256, slices.Collect(maps.Keys(addrs)))
	ids = ids[:min(len(ids), maxNeighbours)]
	replies := make(chan reply, len(ids))
	for _, id := range ids {
		go func() {
			h, err := m.ask(ctx, addrs[id], c)
			replies <- reply{id, h, err}
		}()
	}
	return addrs, func(yield func(reply) bool) {
		for range ids {
			if !yield(<-replies) {
				return
			}
		}
	}
}

// seededInSite reports whether a neighbour has all of large content. If neighbours only wait for it too, or are
// downloading it, it still has to cross the link.
func (m *Mirror) seededInSite(ctx context.Context, c api.Content) bool {
	_, replies := m.askAll(ctx, c, nil)
	for r := range replies {
		if r.err == nil && r.Seeds {
			return true
		}
	}
	return false
}

// survey asks the neighbours about content, except for those in skip.
func (m *Mirror) survey(ctx context.Context, c api.Content, skip []string) survey {
	return surveyOf(m.askAll(ctx, c, skip))
}

// surveyWithoutNodes is survey for content that no node delivers. A neighbour that has it must lend it, because there is
// no swarm. One that still expects it from a node is no help.
func (m *Mirror) surveyWithoutNodes(ctx context.Context, c api.Content, skip []string) survey {
	addrs, replies := m.askAll(ctx, c, skip)
	return surveyOf(addrs, func(yield func(reply) bool) {
		for r := range replies {
			if r.Seeds {
				r.Role = roleLends
			}
			if r.Role != "" && !yield(r) {
				return
			}
		}
	})
}

func surveyOf(addrs map[string]string, replies iter.Seq[reply]) survey {
	s := survey{addrs: addrs}
	for a := range replies {
		switch {
		case a.err == nil && a.Role == roleOffers:
			s.offering, s.answering = append(s.offering, a.id), append(s.answering, a.id)
		case a.err == nil && a.Role == roleAsks:
			s.asking, s.answering = true, append(s.answering, a.id)
		case a.err == nil:
			s.holder, s.role, s.modified = a.id, a.Role, a.Modified
			return s
		case api.CodeOf(a.err) == api.CodeNotFound:
			s.answering = append(s.answering, a.id)
		}
	}
	return s
}

// ask returns no error if a neighbour has the content.
func (m *Mirror) ask(ctx context.Context, addr string, c api.Content) (h holding, err error) {
	err = m.askNeighbour(ctx, addr, http.MethodPost, contentstore.PathContents+"?have=true", c, &h)
	return h, err
}

// askNeighbour sends a small request. A machine that is switched off must not delay every
// package, so the request outlives the fetch, and a neighbour that is too slow is skipped for a while, or until it answers.
func (m *Mirror) askNeighbour(ctx context.Context, addr, method, path string, in, out any) error {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), neighbourWait)
	defer cancel()
	err := m.neighbour(addr).Do(ctx, method, path, in, out)
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case err == nil, api.CodeOf(err) == api.CodeNotFound:
		delete(m.silent, addr)
	case time.Since(began) > neighbourWait/2:
		maps.DeleteFunc(m.silent, func(_ string, until time.Time) bool { return began.After(until) })
		m.silent[addr] = time.Now().Add(neighbourPause)
	}
	return err
}
