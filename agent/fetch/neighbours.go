package fetch

import (
	"context"
	"io"
	"iter"
	"maps"
	"net/http"
	"slices"
	"time"

	"redflag/api"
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
// use. Only the field slow changes, and it has its own lock.
type neighbours struct {
	addrs func(context.Context) map[string]string // returns their addresses by ID
	http  *http.Client
	slow  skipList // by address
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

// isAlone reports whether this machine is the only one of its site.
func (n *neighbours) isAlone(ctx context.Context) bool {
	return len(n.addrs(ctx)) == 0
}

// isSkipped reports whether the neighbour at addr is being skipped for a while because it was too slow.
func (n *neighbours) isSkipped(addr string) bool { return n.slow.has(addr) }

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

// haveInSwarm reports whether a neighbour has a large file or is downloading it. In that case the file already counts against
// the site's data cap.
func (n *neighbours) haveInSwarm(ctx context.Context, c api.Content) bool {
	s := n.survey(ctx, c, nil)
	return s.holder != "" && s.role == ""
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

// receiveFrom requests a file from a neighbour, and passes the response to take. It gives up if nothing arrives for
// lendPatience.
func (n *neighbours) receiveFrom(ctx context.Context, addr, path string, size int64, take func(io.Reader) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch := time.AfterFunc(lendPatience, func() { cancel(contentstore.ErrStalled) })
	defer watch.Stop()
	return n.client(addr).Download(ctx, path, func(body io.Reader, _ int64) error {
		return take(io.TeeReader(io.LimitReader(body, size+1), timeoutResetter{watch}))
	})
}

// lendPatience is how long a neighbour may send nothing of a large file, which it may have to read first.
const lendPatience = time.Minute

// timeoutResetter is a writer that restarts a timeout at each write.
type timeoutResetter struct{ timer *time.Timer }

// Write implements io.Writer.
func (r timeoutResetter) Write(b []byte) (int, error) {
	r.timer.Reset(lendPatience)
	return len(b), nil
}
