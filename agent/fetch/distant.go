package fetch

import (
	"bytes"
	"context"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/meter"
	"redflag/p2p/contentstore"
)

// A swarm needs about ten round trips for each file before it fills a link, which over a satellite is longer than most packages
// take. A machine without neighbours has nobody to divide a download with. So if its node is distant, it requests patch sets and
// packages of the usual size from that node with HTTPS, over connections that stay open.

const (
	// maxDirect is the size in bytes up to which a package bypasses the swarm. A larger one is worth the wait, because the
	// machines of other sites then relieve the node.
	maxDirect = 8 << 20
	// maxDirectSet is the same for the file of a patch set. Its request cannot be continued, so it must be quick on a thin link too.
	maxDirectSet = 128 << 10
	// directTurns is how many such packages come at a time. The second keeps the link busy while the next one is requested.
	// A connection that began later would lose packets while its window is small, and need minutes to recover.
	directTurns = 2
)

// isAloneAndDistant reports whether this machine has no neighbour, and a long round trip to its node.
func (f *Fetcher) isAloneAndDistant(ctx context.Context) bool {
	return f.cfg.Nodes.SlowLink() && f.neighbours.isAlone(ctx)
}

// Prepare connects to a distant node in the background, if the job is going to download a patch set from there. The caller
// can meanwhile verify the set's signature.
func (j *Job) Prepare(ctx context.Context) {
	if j.cmd.Artifact != api.PatchesArtifact {
		return
	}
	f := j.fetcher
	go func() {
		if f.isAloneAndDistant(ctx) {
			_ = f.reach.checkLink(f.cfg.Meter.WithPurpose(ctx, meter.Payloads)) // the download deals with a lost link
		}
	}()
}

// bypassesSwarm reports whether a large file should come from a node with HTTPS. An interrupted download continues in the
// way in which it has begun.
func (f *Fetcher) bypassesSwarm(ctx context.Context, file File) bool {
	c := file.Content
	switch {
	case c.Size <= api.SmallContent, c.Size > maxDirect, file.purpose() != meter.Packages, f.cache.bytesInSwarm(c) > 0:
		return false
	case f.cache.bytesInPart(c) > 0:
		return f.neighbours.isAlone(ctx)
	}
	return f.isAloneAndDistant(ctx)
}

// directSource is nodeSource for a file that bypasses the swarm. Such files have connections of their own, so that each
// finds the window that the last one has opened.
func (f *Fetcher) directSource(ctx context.Context, addr string, d *download, file File) contentstore.Source {
	from := f.nodeSource(ctx, addr, d, file)
	from.Direct = &contentstore.Source{
		Client: api.MemberClient(f.reach.directHTTP, "https://"+addr), Patience: from.Patience,
		RequestLimiter: func(ctx context.Context) (func(), error) {
			return f.downloads.direct.wait(ctx, file.Size, f.jobs.priorityFunc(file.purpose()), func() bool { return false })
		},
	}
	return from
}

// copyFromDistantNode gets a patch set with a single request, if this machine is alone and distant, and reports whether that
// has succeeded. After any failure, the swarm tries again and reports the cause.
func (p *payload) copyFromDistantNode(ctx context.Context) bool {
	target := p.Target
	isSmallSet := target.Custom.Install.Kind() == api.InstallPatches && target.Length <= maxDirectSet
	if !isSmallSet || p.missingBytes(target) < target.Length || !p.isAloneAndDistant(ctx) {
		return false
	}
	for _, addr := range p.reach.usableNodes() {
		err := p.copyFromNode(ctx, addr)
		if err != nil && ctx.Err() == nil {
			p.job.log.Info("patch set not copied from the node, trying the swarm", telemetry.KeyError, err)
		}
		return err == nil
	}
	return false
}

// copyFromNode requests a payload as one range, and stores it beside the rebuilt payloads.
func (p *payload) copyFromNode(ctx context.Context, addr string) error {
	ctx, watch := contentstore.WatchStall(p.cfg.Meter.WithPurpose(ctx, meter.Payloads), p.cfg.Swarm.Patience)
	defer watch.Stop()
	length := p.Target.Length
	b := make([]byte, length)
	if err := p.reach.nodeClient(addr).Range(ctx, "/v1/swarm/"+p.Target.Custom.InfoHash+"/data", 0, b); err != nil {
		return err
	}
	if err := p.storePublished(p.Target, bytes.NewReader(b)); err != nil {
		return err
	}
	p.record = markAsCopy(p.record)
	p.job.setTransfer(addTransfers(p.job.Transfer(), api.Transfer{Total: length, Done: length, FromNodes: length, Saved: max(0, p.record.Length-length)}))
	p.job.log.Info(telemetry.MessagePayloadDownloaded, "length", length, "from_nodes", length)
	return nil
}
