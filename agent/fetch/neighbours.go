package fetch

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/p2p/contentstore"
	"redflag/p2p/plan"
)

// A small file is not worth a swarm, but should still cross a site's link only once. So a machine requests it from a neighbour
// that has it or is downloading it. If there is none, it asks the file's keeper: the machine that ranks highest for the file's
// hash. All machines compute the same ranking, so two of them never wait for each other.

const (
	// neighbourWait is how long neighbours may take to say whether they have content, and
	// neighbourPause is how long a neighbour is skipped after it took longer.
	neighbourWait  = 3 * time.Second
	neighbourPause = time.Minute
	// maxNeighbours is how many neighbours are asked for each file.
	maxNeighbours = 16
)

// neighbours sends requests to the site's other machines, and skips those that have been too slow. It is safe for concurrent
// use. Only slow changes, and has its own lock.
type neighbours struct {
	addrs func(context.Context) map[string]string // returns their addresses by ID
	http  *http.Client
	slow  skipList // by address
}

// skipList has the sources that are left out for neighbourPause after a failure. Its zero value is ready, and safe for
// concurrent use.
type skipList struct {
	mu    sync.Mutex // guards until
	until map[string]time.Time
}

// add begins the pause of a source, and forgets the pauses that have ended.
func (l *skipList) add(source string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.until == nil {
		l.until = map[string]time.Time{}
	}
	now := time.Now()
	maps.DeleteFunc(l.until, func(_ string, until time.Time) bool { return now.After(until) })
	l.until[source] = now.Add(neighbourPause)
}

// remove ends the pause of a source.
func (l *skipList) remove(source string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.until, source)
}

// has reports whether a source is left out now.
func (l *skipList) has(source string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Now().Before(l.until[source])
}

// holding is the answer of a neighbour that has a file or is getting it. If Role is empty, it downloads or has downloaded the
// whole file.
type holding struct {
	Role role `json:"role,omitempty"`
	// Seeds says that the whole file has arrived.
	Seeds bool `json:"seeds,omitempty"`
	// Done is how many bytes a machine with the role roleRebuilds has of the file, or of its delta.
	Done int64 `json:"done,omitempty"`
	// Modified is the file's modification time at its origin. It is set with the role roleLends.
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

// copyFromChosenNeighbour copies a small file from the neighbour that has it. If no neighbour has the file, the function asks the
// machine that is responsible for fetching it. All machines of the site derive that choice from the file's hash. The result is
// tryNext if this machine is the responsible one, or if the copy fails.
func (c *cachedFile) copyFromChosenNeighbour(ctx context.Context, s survey) Source {
	id := cmp.Or(s.holder, plan.Keeper(c.file.SHA256, append(s.answering, c.cfg.ID)))
	if c.file.Size > api.SmallContent || id == c.cfg.ID {
		return tryNext
	}
	err := c.reach.retryOverLink(ctx, c.download, func(ctx context.Context) error {
		err := c.pullFrom(ctx, s.addrs[id], c.file.Content, c.progress)
		if isInterruption(err) && c.jobs.mayWaitForLink(c.download) {
			_ = c.reach.checkLink(ctx) // wait only if this machine cannot reach a node either
		}
		return err
	})
	if err != nil {
		return tryNext
	}
	c.countCopy(c.file.Size)
	return Source{Neighbour, id}
}

// pullFrom downloads a small file from a neighbour. The neighbour may first have to fetch the file itself. pullFrom gives up once
// this machine has received no file at all for siteTime.
func (f *Fetcher) pullFrom(ctx context.Context, addr string, c api.Content, p *contentstore.Progress) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for got := int64(-1); got != f.usage.received.Load() && ctx.Err() == nil; {
			got = f.usage.received.Load()
			backoff.Sleep(ctx, siteTime)
		}
		cancel(errUndelivered)
	}()
	_, err := f.cache.store.Pull(ctx, contentstore.Source{Client: f.neighbours.client(addr), Patience: f.cfg.Swarm.Patience}, c, p)
	return err
}

// client returns a client for the neighbour at an address.
func (n *neighbours) client(addr string) *api.Client {
	return api.MemberClient(n.http, "https://"+addr)
}

// reply is what a neighbour has said about content.
type reply struct {
	id string
	holding
	err error
}

// askAll asks up to maxNeighbours neighbours at once whether they have a file. It leaves out the neighbours in skip. It returns
// the neighbours' addresses by ID, and their replies as they arrive.
func (n *neighbours) askAll(ctx context.Context, c api.Content, skip []string) (map[string]string, iter.Seq[reply]) {
	addrs := n.addrs(ctx)
	maps.DeleteFunc(addrs, func(id, addr string) bool { return n.isSkipped(addr) || slices.Contains(skip, id) })
	ids := plan.Ranked(c.SHA256, slices.Collect(maps.Keys(addrs)))
	ids = ids[:min(len(ids), maxNeighbours)]
	replies := make(chan reply, len(ids))
	for _, id := range ids {
		go func() {
			h, err := n.askAboutFile(ctx, addrs[id], c)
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

// haveWhole reports whether a neighbour has the whole of a large file. A neighbour that is still downloading the file does not
// count, because the rest has yet to cross the site's link.
func (n *neighbours) haveWhole(ctx context.Context, c api.Content) bool {
	_, replies := n.askAll(ctx, c, nil)
	for r := range replies {
		if r.err == nil && r.Seeds {
			return true
		}
	}
	return false
}

// survey asks the neighbours, except for those in skip, whether they have a file or are getting it, and sums up their replies.
func (n *neighbours) survey(ctx context.Context, c api.Content, skip []string) survey {
	return surveyOf(n.askAll(ctx, c, skip))
}

// surveyWithoutNodes asks the neighbours about a file that no node delivers. Without a node there is no swarm, so a neighbour
// that has the whole file gets roleLends, which means that the file can be copied from there directly. Neighbours that still
// expect the file from a node are ignored.
func (n *neighbours) surveyWithoutNodes(ctx context.Context, c api.Content, skip []string) survey {
	addrs, replies := n.askAll(ctx, c, skip)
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

// surveyOf sums up the neighbours' replies about a file. It stops at the first neighbour that has the file or is getting it.
func surveyOf(addrs map[string]string, replies iter.Seq[reply]) survey {
	s := survey{addrs: addrs}
	for a := range replies {
		switch {
		case a.err == nil && a.Role == roleOffers:
			s.offering = append(s.offering, a.id)
			s.answering = append(s.answering, a.id)
		case a.err == nil && a.Role == roleAsks:
			s.asking = true
			s.answering = append(s.answering, a.id)
		case a.err == nil:
			s.holder = a.id
			s.role = a.Role
			s.modified = a.Modified
			return s
		case api.CodeOf(a.err) == api.CodeNotFound:
			s.answering = append(s.answering, a.id)
		}
	}
	return s
}

// askAboutFile asks one neighbour whether it has a file or is getting the file. If neither is so, the error has api.CodeNotFound.
func (n *neighbours) askAboutFile(ctx context.Context, addr string, c api.Content) (h holding, err error) {
	err = n.ask(ctx, addr, http.MethodPost, contentstore.PathContents+"?have=true", c, &h)
	return h, err
}

// ask sends a small request to a neighbour, and waits up to neighbourWait even if ctx ends. A neighbour that is too
// slow is then skipped for a while, so that a machine that is switched off does not delay every package.
func (n *neighbours) ask(ctx context.Context, addr, method, path string, in, out any) error {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), neighbourWait)
	defer cancel()
	err := n.client(addr).Do(ctx, method, path, in, out)
	switch {
	case err == nil, api.CodeOf(err) == api.CodeNotFound:
		n.slow.remove(addr)
	case time.Since(began) > neighbourWait/2:
		n.slow.add(addr)
	}
	return err
}
