package fetch

import (
	"context"
	"errors"
	"fmt"
	"time"

	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/meter"
	"redflag/p2p/contentstore"
)

const (
	// maxTries is how often in a row a step may be interrupted without progress, although a node answers.
	maxTries = 6
	// linkInterval is how often a waiting step looks at what reach has found.
	linkInterval = 200 * time.Millisecond
	// barrenTime is how long a swarm may deliver nothing to a command, although its node answers and has the file.
	barrenTime = 5 * time.Minute
)

// Why a command's file does not come from a node after all.
var (
	errNodesDown   = errors.New("the link works, but the nodes of the region are down")
	errUndelivered = errors.New("the node does not deliver the file")
)

// interrupted reports whether a step has failed on the way, and was not refused.
func interrupted(err error) bool {
	if err == nil || errors.Is(err, errNodesDown) || errors.Is(err, errUndelivered) {
		return false
	}
	return contentstore.IsNoLink(err) || errors.Is(err, contentstore.ErrStalled) || api.CodeOf(err) == api.CodeIndeterminate
}

// overLink runs a step that needs the site's link, and decides what follows an interruption. For a command it waits
// for the link, and repeats the step. Others get contentstore.ErrNoLink, unless the step has made progress.
func (m *Mirror) overLink(ctx context.Context, step func(context.Context) error) error {
	e := errandOf(ctx)
	most := e.done()
	for tries := 1; ; tries++ {
		err := step(m.authorize(ctx, e.origin.Load()))
		if ctx.Err() != nil || !interrupted(err) && !m.lostBehindNode(ctx, err) {
			return err
		}
		if done := e.done(); done > most && (m.Patient(ctx) || !m.lost()) {
			most = done
			tries = 0
			continue
		}
		if !m.Patient(ctx) {
			return asNoLink(err)
		}
		began := time.Now()
		if err := m.awaitLink(ctx); err != nil {
			return err
		}
		switch waited := time.Since(began); {
		case waited > m.cfg.Swarm.Patience(): // an outage, and not just the time of a call
			tries = 0
		case tries == maxTries:
			return fmt.Errorf("%w: %w", errUndelivered, err)
		default:
			backoff.Sleep(ctx, time.Second<<(tries-1)-waited)
		}
	}
}

// asNoLink returns an interruption in the form in which other processes recognise it.
func asNoLink(err error) error {
	if contentstore.IsNoLink(err) {
		return err
	}
	return api.Errorf(api.CodeUnavailable, "%v in time: %v", contentstore.ErrNoLink, err)
}

// lostBehindNode reports whether err may mean that a node inside the site has lost the link, which a command waits for too.
func (m *Mirror) lostBehindNode(ctx context.Context, err error) bool {
	unavailable := err != nil && api.CodeOf(err) == api.CodeUnavailable && !errors.Is(err, errUndelivered)
	return unavailable && m.Patient(ctx) && m.cfg.Nodes.OnDemand() && api.ReasonOf(err) != api.ReasonNoRoom
}

// cutOff reports whether the agent's node is inside the site, and has no link to its cluster.
func (m *Mirror) cutOff() bool { return m.cfg.Nodes.OnDemand() && m.pollsFail() }

func (m *Mirror) pollsFail() bool {
	commands := m.commands.Load()
	return commands != nil && (*commands).LastAnswer().IsZero()
}

// awaitLink returns nil when a node answers. It returns an error once no command waits, or if only the nodes are down.
func (m *Mirror) awaitLink(ctx context.Context) error {
	e := errandOf(ctx)
	e.waiting.Add(1)
	defer e.waiting.Add(-1)
	m.waiting.Store(&e, e.purpose)
	defer m.waiting.Delete(&e)
	for m.lost() || m.cutOff() {
		if !m.Patient(ctx) {
			return m.errNoNode()
		}
		if m.onlyNodesDown(ctx, e) {
			return errNodesDown
		}
		if !backoff.Sleep(ctx, linkInterval) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// WaitsForLink reports whether a command's file waits for the link. moved grows while any file makes progress.
func (m *Mirror) WaitsForLink(purpose meter.Purpose) (waits bool, moved int64) {
	for _, p := range m.waiting.Range {
		waits = waits || p == purpose
	}
	return waits, m.fetches.Moved()
}

// whenStalled returns the contentstore.Source.Stalled of a download. It requests the file again, because the node may
// have evicted it. A command stays in the swarm during an outage: to join again would cost its unfinished pieces.
func (m *Mirror) whenStalled(request contentstore.Request) func(context.Context) error {
	var since time.Time
	done := int64(-1)
	return func(ctx context.Context) error {
		if !m.Patient(ctx) {
			return m.errNoNode()
		}
		err := m.overLink(ctx, func(ctx context.Context) error {
			_, err := m.stateOf(ctx, request)
			if m.lost() {
				done = -1
			}
			return err
		})
		if now := errandOf(ctx).done(); now != done {
			done, since = now, time.Now()
		}
		if err == nil && time.Since(since) > barrenTime {
			return errUndelivered
		}
		return err
	}
}

// stateOf waits until a node has content.
func (m *Mirror) stateOf(ctx context.Context, request contentstore.Request) (state api.ContentState, err error) {
	err = m.errNoNode()
	for _, addr := range m.usableNodes() {
		state, err = contentstore.Await(ctx, m.node(addr), request, m.cfg.Swarm.Patience(), func(int64) {})
		if err == nil {
			break
		}
	}
	return state, err
}
