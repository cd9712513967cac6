package fetch

import (
	"context"
	"io"
	"net/url"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/p2p/contentstore"
	"redflag/p2p/plan"
)

// One machine of a site rebuilds a file from a delta, and the others copy it from there. They elect that machine as follows.
// A machine with an earlier version publishes an offer before it asks its neighbours, so of two machines that ask at once, at
// least one sees the other. It withdraws its offer if a neighbour of a higher rank offers too, and begins only when no other offer
// is open. A machine without an earlier version publishes that it is about to download the whole file, and holds back if it
// sees an offer.

// role is what a machine tells its neighbours that it does about a file.
type role string

const (
	roleOffers   role = "offers"   // it could rebuild the file from a delta
	roleAsks     role = "asks"     // it has no base, and is about to fetch the whole file
	roleRebuilds role = "rebuilds" // it has been elected, and is getting the file
	roleLends    role = "lends"    // it has a large file that is in no swarm
)

const (
	// offerPause is the time between two surveys while offers are open, and offerTime how long they may be.
	offerPause = 20 * time.Millisecond
	offerTime  = 4 * neighbourWait
	// rebuildPause is the longest time between two questions to a neighbour that rebuilds a file. The first pauses are
	// shorter, so that the machines join the swarm together if it turns out that there is no delta.
	rebuildPause = 500 * time.Millisecond
	// rebuildSilence is how long such a neighbour may leave questions unanswered. A rebuild keeps a small machine busy.
	rebuildSilence = 5 * neighbourWait
	// The neighbours may take siteTime, and siteTimePerMB for each MB, to rebuild a file, and again to send it:
	// about as long as the whole file takes over a thin link. That limits the delay that a neighbour can cause with false answers.
	siteTime      = 10 * time.Minute
	siteTimePerMB = 10 * time.Second
)

// elections chooses with the neighbours which machine gets a file for the whole site, and copies the file from that machine.
// It is safe for concurrent use. Only the field roles changes, and it needs no lock.
type elections struct {
	id         string // of this agent
	neighbours *neighbours
	reach      *reachability
	jobs       *jobs

	roles sync.Map // the role of this machine for each file that it is getting, by SHA-256
}

// electRebuilder agrees with the neighbours on which machine rebuilds a file from a delta. able says whether this machine could
// rebuild the file. If a neighbour is elected, the function waits for that neighbour and passes its copy to take, which must
// verify the copy. The returned survey has roleLends only if take has succeeded.
//
// If the survey names no holder, e.roles tells the neighbours what this machine does next: roleRebuilds if able is true, and
// otherwise possibly roleAsks (it fetches the whole file). The caller must delete that entry from e.roles.
func (e *elections) electRebuilder(ctx context.Context, d *download, c api.Content, able bool, take func(io.Reader) error) survey {
	return e.run(ctx, d, e.neighbours.survey, c, able, take)
}

// run agrees with the neighbours on which machine gets a file for the whole site. able says whether this machine is a
// candidate. The function keeps querying the neighbours with ask. It stops when this machine is elected, when take has received a
// neighbour's copy, or when no neighbour is going to have a copy.
func (e *elections) run(ctx context.Context, d *download, ask func(context.Context, api.Content, []string) survey, c api.Content, able bool, take func(io.Reader) error) (s survey) {
	var skip []string
	offers := able
	offersEnd := time.Now().Add(offerTime)
	within := func() time.Time { return time.Now().Add(siteTime + siteTimePerMB*time.Duration(c.Size>>20)) }
	waitEnds := within()
	copyEnds := sync.OnceValue(within)
	mustAsk := !able && c.Size > api.SmallContent // a small file is fetched by the machine that its hash selects
	for asks := mustAsk; ctx.Err() == nil; asks = mustAsk && len(s.offering) == 0 {
		if offers {
			e.roles.Store(c.SHA256, roleOffers)
		} else if asks {
			e.roles.Store(c.SHA256, roleAsks)
		}
		s = ask(ctx, c, skip)
		unopposed := len(s.offering) == 0 && (!able || !s.asking)
		settled := s.holder == "" && (unopposed || time.Now().After(offersEnd))
		if settled && !able && (asks == mustAsk || time.Now().After(offersEnd)) {
			return s
		}
		if settled && offers {
			e.roles.Store(c.SHA256, roleRebuilds)
			return s
		}
		offers = able && s.holder == "" && (settled || plan.Keeper(c.SHA256, append(s.offering, e.id)) == e.id)
		if !offers {
			e.roles.Delete(c.SHA256)
		}
		switch {
		case s.holder != "" && s.role == "":
			return s
		case s.holder == "":
			backoff.Sleep(ctx, offerPause)
		case s.role == roleRebuilds && time.Now().Before(waitEnds):
			waitEnds = e.awaitRebuild(ctx, d, s.addrs[s.holder], c, waitEnds)
			offersEnd = time.Now().Add(offerTime)
		case s.role == roleLends && e.copyFrom(ctx, d, s, c, copyEnds(), take) == nil:
			return s
		default:
			skip = append(skip, s.holder)
		}
	}
	e.roles.Delete(c.SHA256)
	return survey{}
}

// leastAdvance is how many bytes a neighbour's download must have advanced for this machine to extend its wait.
const leastAdvance = 1 << 20

// awaitRebuild waits until a neighbour has stopped rebuilding a file, or until a deadline. It extends the deadline while the
// neighbour's download advances or the link is lost, and returns the last deadline.
func (e *elections) awaitRebuild(ctx context.Context, d *download, addr string, c api.Content, until time.Time) time.Time {
	var credited int64
	heard := time.Now()
	for began := time.Now(); ctx.Err() == nil; {
		backoff.Sleep(ctx, min(offerPause+time.Since(began)/10, rebuildPause))
		h, err := e.neighbours.askAboutFile(ctx, addr, c)
		if err != nil && e.neighbours.isSkipped(addr) && time.Since(heard) < rebuildSilence {
			continue
		}
		if err != nil || h.Role != roleRebuilds {
			break
		}
		heard = time.Now()
		if time.Now().Before(until) {
			continue
		}
		done := min(h.Done, c.Size)
		if (done < credited+leastAdvance || !e.jobs.mayWaitForLink(d)) && !e.reach.waitIfLinkLost(ctx, d) {
			break
		}
		credited = max(credited, done)
		until = time.Now().Add(siteTime)
	}
	return until
}

// copyFrom downloads a file from the neighbour that a survey has found, and passes it to take. It gives up at a deadline.
func (e *elections) copyFrom(ctx context.Context, d *download, s survey, c api.Content, until time.Time, take func(io.Reader) error) error {
	ctx, end := context.WithDeadline(ctx, until)
	defer end()
	path := contentstore.PathContents + "/" + c.SHA256
	if c.Restricted() {
		// Only a node can supply the info hash for the proof of access. Without a proof, the neighbour sends only public layers.
		if infoHash, err := e.infoHashOf(ctx, d, c); err == nil {
			path += "?" + url.Values{paramProof: {infoHashProof(s.holder, infoHash)}}.Encode()
		}
	}
	return e.neighbours.receiveFrom(ctx, s.addrs[s.holder], path, c.Size, take)
}

// infoHashOf asks a node for the info hash of an image layer. Nodes reveal the hash only to machines that may have the layer.
func (e *elections) infoHashOf(ctx context.Context, d *download, c api.Content) (string, error) {
	var state api.ContentState
	err := e.reach.retryOverLink(ctx, d, func(ctx context.Context) (err error) {
		state, err = e.reach.awaitFileAtNode(ctx, d, contentstore.Request{Content: c, StateOnly: true})
		return err
	})
	return state.InfoHash, err
}
