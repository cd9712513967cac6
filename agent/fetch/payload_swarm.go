package fetch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"redflag/agent/fetch/link"
	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/meter"
	"redflag/trust"
)

// Payloads downloads and stores payloads, by info hash.
type Payloads interface {
	// Fetch returns when the payload is complete. It calls progress regularly, also while
	// no data arrives.
	Fetch(ctx context.Context, t trust.Target, progress func(api.Transfer)) (api.Transfer, error)
	// MakeRoom removes complete payloads other than keep, which are only there for peers,
	// unless the disk has this many bytes free.
	MakeRoom(free int64, keep ...string) error
	// Stored returns how many bytes of a payload are here. InSite reports whether a neighbour has all of it.
	Stored(infoHash string) int64
	InSite(ctx context.Context, infoHash string) bool
	Open(infoHash string) (io.ReadSeekCloser, error)
	// ShareFrom shares a complete payload from the installed file at path, and deletes the downloaded copy.
	ShareFrom(infoHash, path string) error
	Remove(infoHash string) error
	// Retain removes complete payloads that keep does not list, and partial ones that
	// have not been continued for long.
	Retain(keep []string) error
}

// protectFromCleanup records in the journal that the command needs the payloads with these hashes, so that no other command's clean-up
// removes them.
func (p *payload) protectFromCleanup(hashes ...string) error {
	return p.payloads.keep(&p.job.cmd, hashes...)
}

// makeRoom frees disk space for the download and install of target. more is a number of additional bytes to free. Only payloads
// that no command needs are removed.
func (p *payload) makeRoom(target trust.Target, more int64) error {
	if err := p.protectFromCleanup(target.Custom.InfoHash); err != nil {
		return err
	}
	p.payloads.freeSpace(diskSpaceFor(target) + more)
	return nil
}

// downloadWithinDataCap downloads a payload or a delta into the swarm's store, if it fits into the site's data cap.
func (p *payload) downloadWithinDataCap(ctx context.Context, target trust.Target) error {
	p.job.setPhase(api.PhaseDownloading)
	hash := target.Custom.InfoHash
	cost := link.Download{
		Name:     hash,
		Missing:  func() int64 { return max(0, p.missingBytes(target)) },
		InSite:   func(ctx context.Context) bool { return p.cfg.Payloads.InSite(ctx, hash) },
		Imported: func(ctx context.Context) bool { return p.sticks.has(ctx, fileOf(p.Target)) },
	}
	p.job.locked(func() {
		cost.Priority = p.job.terms.Priority
		p.job.inSwarm = true
	})
	defer p.job.locked(func() { p.job.inSwarm = false })
	if held := p.cfg.Link.Afford(cost); held != nil && cost.Priority == link.Urgent && !cost.InSite(ctx) {
		_ = p.jobs.postpone(p.job, meter.Payloads, held) // an urgent job only records that it exceeds the cap
	}
	return p.withinDataCap(ctx, p.job, meter.Payloads, cost, func(ctx context.Context) error {
		if target.Path == p.Target.Path && p.copyFromDistantNode(ctx) {
			return nil
		}
		return p.downloadWithRetries(ctx, target)
	})
}

// downloadWithRetries makes room for a payload or a delta, downloads it from the swarm, and adds the bytes to the job.
func (p *payload) downloadWithRetries(ctx context.Context, target trust.Target) error {
	length, sum := target.Content()
	if c := target.Custom.Coding; c == nil || c.Method != api.CodingDelta {
		p.elections.roles.Store(sum, role("")) // tells the neighbours that the whole payload is on its way
	}
	if err := p.makeRoom(target, 0); err != nil {
		return err
	}
	total := p.job.Transfer() // of earlier attempts
	began := time.Now()
	err := p.job.Retry(ctx, func() error {
		got, err := p.tryDownload(ctx, target, total)
		moved := got.Done > total.Done // count verified bytes only: corrupt data is no progress
		total = addTransfers(total, got)
		if err != nil && moved {
			return &progressError{err}
		}
		return err
	})
	if err == nil {
		total.Saved = max(0, length-target.Length)
	}
	p.job.setTransfer(total)
	if err != nil {
		return err
	}
	p.job.log.Info(telemetry.MessagePayloadDownloaded, "length", target.Length, "from_peers", total.FromPeers,
		"from_nodes", total.FromNodes, "from_fallback", total.FromFallback, "saved", total.Saved, "took", time.Since(began).Round(time.Millisecond).String())
	return nil
}

// tryDownload makes one attempt to download a payload from the swarm, and gives up after the network timeout without new data.
// before has the bytes of earlier attempts, for the progress.
func (p *payload) tryDownload(ctx context.Context, target trust.Target, before api.Transfer) (api.Transfer, error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	stalled := fmt.Errorf("no data received for %s", p.cfg.Retry.Network)
	watch := time.AfterFunc(p.cfg.Retry.Network, func() { stop(stalled) })
	defer watch.Stop()
	var last api.Transfer
	got, err := p.cfg.Payloads.Fetch(ctx, target, func(now api.Transfer) {
		if now.Done != last.Done {
			watch.Reset(p.cfg.Retry.Network)
		}
		last = now
		p.job.setTransfer(addTransfers(before, now))
	})
	if err == nil {
		return got, nil
	}
	if errors.Is(context.Cause(ctx), stalled) {
		return got, api.Failf(api.ErrorNetwork, "download: %w", stalled)
	}
	if c := install.ClassOf(err); c == api.ErrorDisk || c == api.ErrorVerify {
		return got, fmt.Errorf("download: %w", err)
	}
	return got, api.Failf(api.ErrorNetwork, "download: %w", err)
}

// addTransfers adds the traffic of two attempts. Total and Done are the larger of the
// two, since both attempts work on the same file.
func addTransfers(before, now api.Transfer) api.Transfer {
	sum := before
	sum.Add(now)
	sum.Total = max(before.Total, now.Total)
	sum.Done = max(before.Done, now.Done)
	sum.Saved = now.Saved
	return sum
}
