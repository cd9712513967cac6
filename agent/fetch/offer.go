package fetch

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/meter"
	"redflag/p2p/contentstore"
	"redflag/p2p/plan"
)

const (
	// A node may take makeTime, and makeTimePerMB for each MB of a file, to make a delta. Others may be ahead of it.
	makeTime      = 10 * time.Minute
	makeTimePerMB = 10 * time.Second
)

// offered is a node's answer, with the request and the node's address.
type offered struct {
	deltaproto.Answer
	req  deltaproto.Request
	node string
}

// failsForKernel reports whether a delta may have failed only because it opens the image of a kernel.
func (o *offered) failsForKernel(err error) bool {
	if o.Form.Memory() == 0 || errors.Is(err, contentstore.ErrHeld) || errors.Is(err, errOvertaken) {
		return false
	}
	why := NoDelta(err)
	return why.Unable+why.Compressor > 0 || isWrong(err)
}

// lighterMayDo reports whether a lighter form may avoid the error for which an offer is of no use.
func (o *offered) lighterMayDo(err error) bool {
	if !o.req.Form.IsCompact() {
		return false
	}
	if o.Outcome == deltaproto.Failed {
		return o.req.Form.Memory() > 0
	}
	return o.failsForKernel(err) || o.Form.IsCompact() && errors.Is(err, rebuild.ErrMemory)
}

// offer returns the delta from b to content that a node offers, if this machine can apply it. It does not fetch it.
// The delta to a package has form, or a lighter one.
func (m *Mirror) offer(ctx context.Context, c api.Content, b *base, form deltaproto.Form) (_ *offered, err error) {
	req := deltaproto.Request{Result: c, Base: b.file, Version: rebuild.Version}
	if b.installed != nil {
		req.Installed, err = b.installed.Check(ctx)
	} else if b.onStick {
		req.Installed, err = m.takeBase(ctx, b)
	}
	if err != nil {
		return nil, err
	}
	if req.Installed != nil {
		req.Form = form
	}
	for {
		o := &offered{req: req}
		err := m.overLink(ctx, func(ctx context.Context) (err error) {
			o.node, o.Answer, err = m.askForDelta(ctx, &req)
			return err
		})
		if err == nil {
			err = m.checkOffer(ctx, o)
		}
		if err == nil || !o.lighterMayDo(err) {
			return o, err
		}
		req.Form = req.Form.Lighter()
	}
}

// checkOffer returns an error unless this machine should fetch a delta.
func (m *Mirror) checkOffer(ctx context.Context, o *offered) error {
	c := o.req.Result
	if err := m.canApply(c, o.Answer, c.Size-o.Delta.Size); err != nil {
		return err
	}
	probe := func() error { return rebuild.Check(ctx, o.Probes) }
	err := fits(memoryFor(o.Needs), m.memoryWhenIdle())
	if err == nil {
		err = probe()
	}
	if errors.Is(err, rebuild.ErrMemory) { // another rebuild may be using it
		err = m.Alone(ctx, o.Needs, probe)
	}
	if errors.Is(err, rebuild.ErrMemory) && m.begun.has(c) {
		return nil // the delta waits for memory
	}
	return err
}

// askForDelta waits until a node has a delta, and returns the address of that node with its answer. All machines of
// a region ask the same node about a file, so that each delta is made once.
func (m *Mirror) askForDelta(ctx context.Context, req *deltaproto.Request) (addr string, a deltaproto.Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, makeTime+makeTimePerMB*time.Duration(req.Result.Size>>20))
	defer cancel()
	addrs := maps.Collect(m.usableNodes())
	err = m.errNoNode()
	for _, id := range plan.Ranked(req.Result.SHA256, slices.Collect(maps.Keys(addrs))) {
		addr = addrs[id]
		a, err = m.awaitDelta(ctx, addr, req)
		if err == nil || ctx.Err() != nil || !interrupted(err) {
			break
		}
	}
	a.Delta.Origins = nil
	switch {
	case api.CodeOf(err) == api.CodeNotFound || err == nil && a.Outcome == deltaproto.NoBase: // also from a node of an earlier version
		err = errNoBase
	case err != nil:
	case a.Outcome == deltaproto.NoGain:
		err = errNoGain
	case a.Outcome == deltaproto.Compressor:
		err = rebuild.ErrOtherBytes
	case a.Outcome != deltaproto.Ready || a.Delta.Validate() != nil || a.Delta.Size >= req.Result.Size:
		err = errors.New("the node has no usable delta")
	}
	return addr, a, err
}

func (m *Mirror) awaitDelta(ctx context.Context, addr string, req *deltaproto.Request) (deltaproto.Answer, error) {
	for {
		next := time.Now().Add(time.Second) // a node that does not hold requests must not fill the link with them
		a, err := m.postDelta(ctx, addr, req)
		if err != nil || a.Outcome != deltaproto.Pending {
			return a, err
		}
		backoff.Sleep(ctx, time.Until(next))
	}
}

func (m *Mirror) postDelta(ctx context.Context, addr string, req *deltaproto.Request) (a deltaproto.Answer, err error) {
	done, err := m.requestTurn(meter.OfContent(req.Result.Restricted()), shortRequest)(ctx)
	if err != nil {
		return a, err
	}
	defer done()
	ctx, watch := contentstore.WatchStall(ctx, func() time.Duration { return deltaproto.HoldTime + m.cfg.Swarm.Patience() })
	defer watch.Stop()
	err = m.node(addr).Do(ctx, http.MethodPost, deltaproto.Path, req, &a)
	return a, err
}
