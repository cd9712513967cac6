package fetch

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/net/meter"
	"redflag/p2p/contentstore"
	"redflag/p2p/plan"
)

const (
	// A node may take makeTime, and makeTimePerMB for each MB of a file, to make a delta. Others may be ahead of it.
	makeTime      = 10 * time.Minute
	makeTimePerMB = 10 * time.Second
)

// offered is a delta that a node has offered, with the request for it and the node's address.
type offered struct {
	deltaproto.Answer
	req  deltaproto.Request
	node string
	// unproven says that no probe has shown that this machine's zstd suits the delta.
	unproven bool
}

// mayBeDueToKernelImage reports whether a simpler delta could avoid err. That is so if the offered delta unpacks a kernel image,
// and this extra step may have caused err.
func (o *offered) mayBeDueToKernelImage(err error) bool {
	if o.Form.Memory() == 0 || errors.Is(err, contentstore.ErrHeld) || errors.Is(err, errOvertaken) {
		return false
	}
	why := NoDelta(err)
	return why.Unable+why.Compressor > 0 || isDeltaWrong(err)
}

// simplerFormMayWork reports whether a delta format that needs less memory may avoid err, the error that has made this offer
// unusable.
func (o *offered) simplerFormMayWork(err error) bool {
	if !o.req.Form.IsCompact() {
		return false
	}
	if o.Outcome == deltaproto.Failed {
		return o.req.Form.Memory() > 0
	}
	return o.mayBeDueToKernelImage(err) || (o.Form.IsCompact() && errors.Is(err, rebuild.ErrMemory))
}

// request asks a node for a delta from the base b to the file c, and checks that this machine can apply the delta. The delta
// is not downloaded yet. For a package, the function asks for the format form first, and then for simpler formats.
func (dl *deltas) request(ctx context.Context, d *download, c api.Content, b *base, form deltaproto.Form) (_ *offered, err error) {
	req := deltaproto.Request{Result: c, Base: b.file, Version: rebuild.Version}
	if b.installed != nil {
		req.Installed, err = b.installed.Check(ctx)
	} else if b.onStick {
		req.Installed, err = dl.sticks.cacheImportedBase(ctx, b)
	}
	if err != nil {
		return nil, err
	}
	if req.Installed != nil {
		req.Form = form
	}
	for {
		o := &offered{req: req}
		err := dl.reach.retryOverLink(ctx, d, func(ctx context.Context) (err error) {
			o.node, o.Answer, err = dl.askNodes(ctx, d, &req)
			return err
		})
		if err == nil {
			err = dl.checkOffer(ctx, o)
		}
		if err == nil || !o.simplerFormMayWork(err) {
			return o, err
		}
		req.Form = req.Form.Lighter()
	}
}

// checkOffer returns an error unless this machine has the disk space, memory and compressors to apply an offered delta. The delta
// must also save enough bytes to be worth the rebuild.
func (dl *deltas) checkOffer(ctx context.Context, o *offered) error {
	c := o.req.Result
	if err := dl.checkCanApply(c, o.Answer, c.Size-o.Delta.Size); err != nil {
		return err
	}
	probe := func() error { return rebuild.Check(ctx, o.Probes) }
	err := checkMemory(memoryFor(o.Needs), dl.rebuilds.memoryWhenIdle())
	if err == nil {
		err = probe()
	}
	if errors.Is(err, rebuild.ErrMemory) { // another rebuild may be using the memory
		err = dl.rebuilds.exclusively(ctx, o.Needs, probe)
	}
	if errors.Is(err, rebuild.ErrMemory) && dl.rebuilds.begun.has(c) {
		return nil // the delta waits for memory
	}
	if errors.Is(err, rebuild.ErrUnproven) {
		o.unproven = true
		return dl.rebuilds.zstdTrials.of(c).allows(dl.rebuilds.bytesAtStake(o))
	}
	return err
}

// askNodes waits until a node has a delta, and returns the address of that node with its answer. All machines of
// a region ask the same node about a file, so that each delta is made once.
func (dl *deltas) askNodes(ctx context.Context, d *download, req *deltaproto.Request) (addr string, a deltaproto.Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, makeTime+makeTimePerMB*time.Duration(req.Result.Size>>20))
	defer cancel()
	addrs := maps.Collect(dl.reach.usableNodes())
	err = dl.reach.errNoNode()
	for _, id := range plan.Ranked(req.Result.SHA256, slices.Collect(maps.Keys(addrs))) {
		addr = addrs[id]
		a, err = dl.await(ctx, d, addr, req)
		if err == nil || ctx.Err() != nil || !isInterruption(err) {
			break
		}
	}
	a.Delta.Origins = nil
	switch {
	case api.CodeOf(err) == api.CodeNotFound, err == nil && a.Outcome == deltaproto.NoBase:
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

// await asks one node for a delta, at most once a second, until the node has finished making the delta.
func (dl *deltas) await(ctx context.Context, d *download, addr string, req *deltaproto.Request) (deltaproto.Answer, error) {
	for {
		next := time.Now().Add(time.Second) // limits the request rate if the node answers at once
		a, err := dl.post(ctx, d, addr, req)
		if err != nil || a.Outcome != deltaproto.Pending {
			return a, err
		}
		backoff.Sleep(ctx, time.Until(next))
	}
}

// post sends one request for a delta to a node, when it is this request's turn on the link.
func (dl *deltas) post(ctx context.Context, d *download, addr string, req *deltaproto.Request) (a deltaproto.Answer, err error) {
	done, err := dl.reach.requestLimiter(meter.OfContent(req.Result.Restricted()), offerRequest(req.Result))(ctx)
	if err != nil {
		return a, err
	}
	defer done()
	ctx, watch := contentstore.WatchStall(ctx, func() time.Duration { return deltaproto.HoldTime + dl.reach.patience() })
	defer watch.Stop()
	err = dl.reach.nodeClientFor(d, addr).Do(ctx, http.MethodPost, deltaproto.Path, req, &a)
	return a, err
}
