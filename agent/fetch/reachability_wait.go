package fetch

import (
	"context"
	"errors"
	"fmt"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/wire/waits"
	"redflag/p2p/contentstore"
)

const (
	// maxTries is how often in a row a step may be interrupted without progress, although a node answers.
	maxTries = 6
	// linkInterval is how often a waiting download checks whether a node answers again.
	linkInterval = 200 * time.Millisecond
	// maxSwarmSilence is how long a swarm may deliver nothing to a command, although its node answers and has the file.
	maxSwarmSilence = 5 * time.Minute
)

// Why a command's file does not come from a node after all.
var (
	errNodesDown   = errors.New("the link works, but the nodes of the region are down")
	errUndelivered = errors.New("the node does not deliver the file")
)

// isInterruption reports whether a request has failed because the link or the peer was silent, and not because the peer has
// refused it.
func isInterruption(err error) bool {
	if err == nil || errors.Is(err, errNodesDown) || errors.Is(err, errUndelivered) {
		return false
	}
	return contentstore.IsNoLink(err) || errors.Is(err, contentstore.ErrStalled) || api.CodeOf(err) == api.CodeIndeterminate
}

// retryOverLink runs a step that needs the site's link, and repeats the step after an interruption. A download for a command
// first waits for the link to return. Other downloads repeat the step only if it has made progress, and otherwise fail with a "no
// link" error.
func (r *reachability) retryOverLink(ctx context.Context, d *download, step func(context.Context) error) error {
	most := d.done()
	for tries := 1; ; tries++ {
		r.renewToken(ctx, d)
		err := step(ctx)
		if ctx.Err() != nil || (!isInterruption(err) && !r.nodeMayHaveLostLink(d, err)) {
			return err
		}
		if done := d.done(); done > most && (r.jobs.mayWaitForLink(d) || !r.allNodesSilent()) {
			most = done
			tries = 0
			continue
		}
		if !r.jobs.mayWaitForLink(d) {
			return asNoLink(err)
		}
		began := time.Now()
		if err := r.awaitLink(ctx, d); err != nil {
			return err
		}
		switch waited := time.Since(began); {
		case waited > r.patience(): // an outage, and not just the time of a call
			tries = 0
		case tries == maxTries:
			return fmt.Errorf("%w: %w", errUndelivered, err)
		default:
			backoff.Sleep(ctx, time.Second<<(tries-1)-waited)
		}
	}
}

// asNoLink converts an interruption into the error by which other processes recognise that no node answers.
func asNoLink(err error) error {
	if e, ok := errors.AsType[*api.Error](err); ok && e.Reason == api.ReasonNoLink {
		return err
	}
	return noLinkf("no node answers in time: %v", err)
}

// nodeMayHaveLostLink reports whether err may mean that the agent's node has lost its own link to the outside. That can happen to
// a node inside the site. The result is true only for a command's download, which then waits as if this machine had lost the
// link.
func (r *reachability) nodeMayHaveLostLink(d *download, err error) bool {
	unavailable := err != nil && api.CodeOf(err) == api.CodeUnavailable && !errors.Is(err, errUndelivered)
	return unavailable && r.jobs.mayWaitForLink(d) && r.nodes.OnDemand() && api.ReasonOf(err) != api.ReasonNoRoom
}

// nodeIsCutOff reports whether the agent's node is inside the site, and has no link to its cluster.
func (r *reachability) nodeIsCutOff() bool { return r.nodes.OnDemand() && r.jobs.pollsFail() }

// awaitLink waits until a node of the region answers again. It returns an error if no command needs the download any more, or
// if the link works and only the nodes are down.
func (r *reachability) awaitLink(ctx context.Context, d *download) error {
	d.waiting.Add(1)
	defer d.waiting.Add(-1)
	defer r.jobs.beginPause(d, waits.NoNode)()
	for r.allNodesSilent() || r.nodeIsCutOff() {
		if !r.jobs.mayWaitForLink(d) {
			return r.errNoNode()
		}
		if r.onlyNodesDown(ctx, d) {
			return errNodesDown
		}
		if !backoff.Sleep(ctx, linkInterval) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// waitIfLinkLost waits for the site's link to return if the link is lost and the download is for a command. It returns true only
// if it has waited and the nodes answer again.
func (r *reachability) waitIfLinkLost(ctx context.Context, d *download) bool {
	if !r.jobs.mayWaitForLink(d) || r.checkLink(ctx) == nil {
		return false
	}
	r.outage.forget() // the link may have failed after the nodes
	return r.awaitLink(ctx, d) == nil
}

// stallHandler returns the function that the cache calls when a swarm delivers nothing. For a command's download, that function
// waits for the link to return. It then asks a node for the file again, because the node may have evicted the file. The download
// stays in the swarm meanwhile, so that no unfinished pieces are lost.
func (r *reachability) stallHandler(d *download, request contentstore.Request) func(context.Context) error {
	var since time.Time
	done := int64(-1)
	return func(ctx context.Context) error {
		if !r.jobs.mayWaitForLink(d) {
			return r.errNoNode()
		}
		err := r.retryOverLink(ctx, d, func(ctx context.Context) error {
			_, err := r.awaitFileAtNode(ctx, d, request)
			if r.allNodesSilent() {
				done = -1
			}
			return err
		})
		if now := d.done(); now != done {
			done = now
			since = time.Now()
		}
		if err == nil && time.Since(since) > maxSwarmSilence {
			return errUndelivered
		}
		return err
	}
}

// awaitFileAtNode asks the region's nodes for a file, one after the other, and waits until one of them has it.
func (r *reachability) awaitFileAtNode(ctx context.Context, d *download, request contentstore.Request) (state api.ContentState, err error) {
	err = r.errNoNode()
	for _, addr := range r.usableNodes() {
		state, err = contentstore.Await(ctx, r.nodeClientFor(d, addr), request, r.patience(), func(int64) {})
		if err == nil {
			break
		}
	}
	return state, err
}
