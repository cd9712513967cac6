package fetch

import (
	"context"
	"errors"
	"io"
	"net/url"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/telemetry"
	"redflag/p2p/contentstore"
	"redflag/p2p/plan"
)

// One machine of a site rebuilds a file, and the others copy it from there. A machine that has a base offers to
// rebuild before it asks its neighbours, so of two that ask at once, at least one sees the other. It withdraws the
// offer if a neighbour with a higher rank offers too, and begins only when no other offer is open. A machine without
// a base says in the same way that it asks for a large file, and withdraws that for any offer.

// role is the part of a machine in the rebuild of a file.
type role string

const (
	roleOffers   role = "offers"
	roleAsks     role = "asks" // it has no base, and is about to fetch the whole file
	roleRebuilds role = "rebuilds"
	roleLends    role = "lends" // it has a large file that is in no swarm
)

const (
	// offerPause is the time between two surveys while offers are open, and offerTime how long they may be.
	offerPause = 20 * time.Millisecond
	offerTime  = 4 * neighbourWait
	// rebuildPause is the longest time between two questions to a neighbour that rebuilds a file. The first come
	// sooner: if there is no delta, machines that join the swarm together divide its pieces best.
	rebuildPause = 500 * time.Millisecond
	// rebuildSilence is how long such a neighbour may leave questions unanswered. A rebuild keeps a small machine busy.
	rebuildSilence = 5 * neighbourWait
	// The neighbours may take siteTime, and siteTimePerMB for each MB, to rebuild a file, and again to send it:
	// about as long as the whole file takes over a thin link. That bounds what one of them can cost with false answers.
	siteTime      = 10 * time.Minute
	siteTimePerMB = 10 * time.Second
)

// inSite gets content without a download of the whole file by this machine: from a neighbour, or as a delta.
// from is "" if it has not. An error means that the delta does not fit into the allowance, or that the link is lost.
func (m *Mirror) inSite(ctx context.Context, c api.Content, b *base, p *contentstore.Progress) (from string, _ error) {
	if m.FromStick(ctx, c, m.adding(ctx, c, p)) {
		m.count(api.MirrorUsage{Contents: 1, FromPeers: c.Size})
		return "stick", nil
	}
	if m.atNode(ctx, c) {
		return "", nil
	}
	return m.rebuiltInSite(ctx, c, m.bestBase(ctx, c, b), b, p)
}

// rebuiltInSite is inSite for content that no stick has. own is the base to try if b is another one, and gives no delta.
func (m *Mirror) rebuiltInSite(ctx context.Context, c api.Content, b, own *base, p *contentstore.Progress) (from string, _ error) {
	var whyWhole error
	if c.Size < deltaproto.LeastSize {
		b = nil
	} else if b != nil {
		whyWhole = m.mayRebuild(c, b)
	}
	able := b != nil && whyWhole == nil
	s := m.elect(ctx, c, able, m.adding(ctx, c, p))
	if s.role == roleLends {
		m.count(api.MirrorUsage{Contents: 1, FromPeers: c.Size})
		return s.holder, nil
	}
	if s.holder != "" {
		if from = m.fromNeighbour(ctx, c, s, p); from != "" || c.Size > api.SmallContent {
			return from, nil // the swarm has large content
		}
	}
	if able {
		whyWhole = m.rebuild(ctx, c, b, p)
		if whyWhole != nil && !errors.Is(whyWhole, contentstore.ErrHeld) && own != nil && own != b && m.mayRebuild(c, own) == nil {
			whyWhole = m.rebuild(ctx, c, own, p)
		}
		if m.roles.Delete(c.SHA256); whyWhole == nil {
			return "delta", nil
		}
		if errors.Is(whyWhole, contentstore.ErrHeld) || interrupted(whyWhole) && m.lost() {
			return "", whyWhole
		}
		if m.makeWay(ctx, s, whyWhole) {
			if from, _ = m.rebuiltInSite(ctx, c, nil, nil, p); from != "" {
				return from, nil
			}
		}
	}
	if whyWhole != nil && ctx.Err() == nil {
		m.noDelta(ctx, c, whyWhole)
	}
	if s.holder != "" {
		return "", nil
	}
	return m.fromNeighbour(ctx, c, s, p), nil
}

// noDelta logs and counts why content is fetched whole.
func (m *Mirror) noDelta(ctx context.Context, c api.Content, why error) {
	telemetry.For(ctx, m.log).Info(telemetry.MessageWholeFile, "name", contentstore.ItemOf(c).Name, telemetry.KeyError, why)
	m.count(api.MirrorUsage{NoDelta: NoDelta(why)})
}

// elect waits while a neighbour rebuilds content, and passes what one lends to take, which must verify it. It returns
// the last survey, which has the role roleLends only if take has succeeded. If that has no holder, this machine
// has the role roleRebuilds if it is able, and else may have roleAsks. The caller must delete the role.
func (m *Mirror) elect(ctx context.Context, c api.Content, able bool, take func(io.Reader) error) survey {
	return m.electBy(ctx, m.survey, c, able, take)
}

// electBy is elect with another kind of survey.
func (m *Mirror) electBy(ctx context.Context, ask func(context.Context, api.Content, []string) survey, c api.Content, able bool, take func(io.Reader) error) (s survey) {
	var skip []string
	offers, offersEnd := able, time.Now().Add(offerTime)
	within := func() time.Time { return time.Now().Add(siteTime + siteTimePerMB*time.Duration(c.Size>>20)) }
	waitEnds, copyEnds := within(), sync.OnceValue(within)
	mustAsk := !able && c.Size > api.SmallContent // small content has a keeper
	for asks := mustAsk; ctx.Err() == nil; asks = mustAsk && len(s.offering) == 0 {
		if offers {
			m.roles.Store(c.SHA256, roleOffers)
		} else if asks {
			m.roles.Store(c.SHA256, roleAsks)
		}
		s = ask(ctx, c, skip)
		settled := s.holder == "" && (len(s.offering) == 0 && (!able || !s.asking) || time.Now().After(offersEnd))
		if settled && !able && (asks == mustAsk || time.Now().After(offersEnd)) {
			return s
		}
		if settled && offers {
			m.roles.Store(c.SHA256, roleRebuilds)
			return s
		}
		if offers = able && s.holder == "" && (settled || plan.Keeper(c.SHA256, append(s.offering, m.cfg.ID)) == m.cfg.ID); !offers {
			m.roles.Delete(c.SHA256)
		}
		switch {
		case s.holder != "" && s.role == "":
			return s
		case s.holder == "":
			backoff.Sleep(ctx, offerPause)
		case s.role == roleRebuilds && time.Now().Before(waitEnds):
			waitEnds = m.awaitRebuild(ctx, s.addrs[s.holder], c, waitEnds)
			offersEnd = time.Now().Add(offerTime)
		case s.role == roleLends && m.copyFrom(ctx, s, c, copyEnds(), take) == nil:
			return s
		default:
			skip = append(skip, s.holder)
		}
	}
	m.roles.Delete(c.SHA256)
	return survey{}
}

// leastAdvance is the progress in bytes for which a neighbour gets another siteTime.
const leastAdvance = 1 << 20

// awaitRebuild returns when a neighbour no longer rebuilds content, or at a time. It puts that time off while the
// neighbour's download advances or the link is lost, and returns it.
func (m *Mirror) awaitRebuild(ctx context.Context, addr string, c api.Content, until time.Time) time.Time {
	var credited int64
	heard := time.Now()
	for began := time.Now(); ctx.Err() == nil; {
		backoff.Sleep(ctx, min(offerPause+time.Since(began)/10, rebuildPause))
		h, err := m.ask(ctx, addr, c)
		if err != nil && m.paused(addr) && time.Since(heard) < rebuildSilence {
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
		if (done < credited+leastAdvance || !m.Patient(ctx)) && !m.outlastOutage(ctx) {
			break
		}
		credited = max(credited, done)
		until = time.Now().Add(siteTime)
	}
	return until
}

// copyFrom passes the file that the holder of a survey lends to take, and gives up at a time.
func (m *Mirror) copyFrom(ctx context.Context, s survey, c api.Content, until time.Time, take func(io.Reader) error) error {
	ctx, end := context.WithDeadline(ctx, until)
	defer end()
	path := contentstore.PathContents + "/" + c.SHA256
	if c.Restricted() {
		// Without a node there is no proof. The neighbour then lends only what the registry gives to everybody.
		if infoHash, err := m.infoHashOf(ctx, c); err == nil {
			path += "?" + url.Values{paramProof: {proofFor(s.holder, infoHash)}}.Encode()
		}
	}
	return m.download(ctx, s.addrs[s.holder], path, c.Size, take)
}

// download passes a file of a neighbour to take.
func (m *Mirror) download(ctx context.Context, addr, path string, size int64, take func(io.Reader) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch := time.AfterFunc(lendPatience, func() { cancel(contentstore.ErrStalled) })
	defer watch.Stop()
	return m.neighbour(addr).Download(ctx, path, func(body io.Reader, _ int64) error {
		return take(io.TeeReader(io.LimitReader(body, size+1), resets{watch}))
	})
}

// lendPatience is how long a neighbour may send nothing of a large file, which it may have to read first.
const lendPatience = time.Minute

// resets is a writer that keeps a timer from firing.
type resets struct{ timer *time.Timer }

// Write implements io.Writer.
func (r resets) Write(b []byte) (int, error) {
	r.timer.Reset(lendPatience)
	return len(b), nil
}

// infoHashOf returns the info hash of a layer, which a node tells only those who may have the layer.
func (m *Mirror) infoHashOf(ctx context.Context, c api.Content) (string, error) {
	var state api.ContentState
	err := m.overLink(ctx, func(ctx context.Context) (err error) {
		state, err = m.stateOf(ctx, contentstore.Request{Content: c, StateOnly: true})
		return err
	})
	return state.InfoHash, err
}

// Payloads has the payloads that a machine has rebuilt from deltas. No swarm has these, because a swarm
// carries the compressed payload.
type Payloads interface {
	// Rebuilds reports whether the machine is getting a payload as a delta.
	Rebuilds(sha256 string) bool
	// HasRebuilt reports whether it has one, without reading it.
	HasRebuilt(sha256 string) bool
	// OpenRebuilt opens a payload. The caller closes it.
	OpenRebuilt(sha256 string) (io.ReadCloser, error)
}

var errNotLent = errors.New("no neighbour has rebuilt the payload")

// Borrow passes a payload that a neighbour has rebuilt to take, which must verify it. It waits for a
// neighbour that is rebuilding it.
func (m *Mirror) Borrow(ctx context.Context, payload api.Content, take func(io.Reader) error) error {
	if m.elect(ctx, payload, false, take).role != roleLends {
		return errNotLent
	}
	return nil
}
