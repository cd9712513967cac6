package fetch

import (
	"cmp"
	"context"
	"sync"
	"time"

	"redflag/api"
)

// Silent nodes mostly mean a lost link, behind which the origin is too. So the nodes count as down only if others have
// answered over the link for a while: the origin of a file, or a node of another region that takes the polls.

const (
	// lookInterval is the time between two looks for such an answer.
	lookInterval = 10 * time.Second
	// restartTime is how long others must have answered. It lets a node restart.
	restartTime = 20 * time.Second
	// begunTime replaces restartTime for a file with pieces on the disk, which a download from the origin cannot use.
	begunTime = 5 * time.Minute
)

// outage has what is known about the link since the nodes fell silent.
type outage struct {
	mu    sync.Mutex
	since time.Time
	hosts map[string]*witness // by the host of the origin; "" for files without one
}

// forget discards the answers so far.
func (o *outage) forget() {
	o.mu.Lock()
	defer o.mu.Unlock()
	clear(o.hosts)
}

// witness has the answers of one host.
type witness struct {
	looked      time.Time
	looking     bool
	first, last time.Time // of an unbroken series of answers; zero without one
}

// onlyNodesDown reports whether the link works, although no node of the region answers. It does not block.
func (m *Mirror) onlyNodesDown(ctx context.Context, e *errand) bool {
	origin := e.origin.Load()
	needed := max(restartTime, m.cfg.Swarm.Patience())
	if origin != nil && m.stored(origin.Content) > 0 {
		needed = begunTime
	}
	since := m.lostSince()
	if since.IsZero() {
		return false
	}
	o := &m.outage
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.since.Equal(since) {
		o.since, o.hosts = since, map[string]*witness{}
	}
	w := cmp.Or(o.hosts[origin.host()], &witness{looked: since})
	o.hosts[origin.host()] = w
	if !w.looking && time.Since(w.looked) >= lookInterval {
		w.looking = true
		go m.look(context.WithoutCancel(ctx), origin, w, since)
	}
	return w.last.Sub(w.first) >= needed
}

// look records whether an origin answers, or polls have since the nodes fell silent.
func (m *Mirror) look(ctx context.Context, origin *Origin, w *witness, since time.Time) {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.Swarm.Patience())
	defer cancel()
	defer context.AfterFunc(m.reach.ctx, cancel)() //nolint:contextcheck // the look outlives one fetch, but not the mirror
	answered := (*m.commands.Load()).LastAnswer()
	if origin.answers(ctx) {
		answered = time.Now()
	}
	m.outage.mu.Lock()
	defer m.outage.mu.Unlock()
	*w = witness{looked: time.Now(), first: cmp.Or(w.first, answered), last: answered}
	if !answered.After(since) {
		w.first, w.last = time.Time{}, time.Time{}
	}
}

// stored returns how many bytes of content the swarm has on the disk.
func (m *Mirror) stored(c api.Content) int64 {
	item, _ := m.store.Get(c.SHA256)
	return m.cfg.Swarm.Stored(item.InfoHash)
}
