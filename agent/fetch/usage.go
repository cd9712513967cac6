package fetch

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/cluster/nodes"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/meter"
	"redflag/p2p/contentstore"
)

// reportInterval is the least time between two reports of new counts to a node.
const reportInterval = 10 * time.Second

// usage counts the files and bytes that reach the cache, for the jobs and for the reports to a node. It is safe for concurrent use.
type usage struct {
	jobs  *jobs
	meter *meter.Meter // may be nil
	log   hclog.Logger

	received atomic.Int64   // the bytes of all packages and layers since the start
	changed  backoff.Signal // reports a change of counts

	mu     sync.Mutex      // guards counts
	counts api.MirrorUsage // since the last report
}

// record adds the counts of a download to the next usage report, and to the job that the download was for.
func (us *usage) record(purpose meter.Purpose, u api.MirrorUsage) {
	bytes := u.FromPeers + u.FromNodes
	us.received.Add(bytes)
	us.jobs.addTransfer(purpose, api.Transfer{FromPeers: u.FromPeers, FromNodes: u.FromNodes, Total: bytes, Done: bytes, Saved: u.Saved, NoDelta: u.NoDelta})
	us.mu.Lock()
	defer us.mu.Unlock()
	us.counts.Add(u)
	us.changed.Notify()
}

// countUpstream adds bytes that have come from an upstream repository or a registry to the job that they were for.
func (us *usage) countUpstream(purpose meter.Purpose, bytes int64) {
	us.received.Add(bytes)
	us.jobs.addTransfer(purpose, api.Transfer{Total: bytes, Done: bytes})
}

// recordNoDelta logs and counts why a file is downloaded whole instead of as a delta.
func (us *usage) recordNoDelta(ctx context.Context, c api.Content, why error) {
	telemetry.For(ctx, us.log).Info(telemetry.MessageWholeFile, "name", contentstore.ItemOf(c).Name, telemetry.KeyError, why)
	us.meter.CameWhole(NoDelta(why))
	us.record(meter.OfContent(c.Restricted()), api.MirrorUsage{NoDelta: NoDelta(why)})
}

// report passes the cache's new counts of files and bytes to send, until ctx ends. If send fails, the counts are sent
// together with the next new counts, so that an idle agent sends nothing.
func (us *usage) report(ctx context.Context, send func(context.Context, api.MirrorUsage) error) {
	var unsent api.MirrorUsage
	for range backoff.Rounds(ctx, reportInterval, &us.changed) {
		us.mu.Lock()
		u := us.counts
		us.counts = api.MirrorUsage{}
		us.mu.Unlock()
		if u == (api.MirrorUsage{}) {
			continue
		}
		u.Add(unsent)
		unsent = api.MirrorUsage{}
		if err := send(ctx, u); err != nil {
			us.log.Debug("counts not reported", telemetry.KeyError, err)
			if api.CodeOf(err) != api.CodeIndeterminate {
				unsent = u
			}
		}
	}
}

// sendUsage reports the cache's counts to the best node of the region. It tries no second node: if only the first node's answer
// was lost, the counts would be added twice.
func (f *Fetcher) sendUsage(ctx context.Context, u api.MirrorUsage) error {
	done, err := f.reach.requestLimiter(meter.Packages, shortRequest)(ctx)
	if err != nil {
		return err
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, max(nodes.CallTimeout, f.cfg.Swarm.Patience()))
	defer cancel()
	if nodes := f.cfg.Nodes.Sources(); len(nodes) > 0 {
		return f.reach.nodeClient(nodes[0].Addr).Do(ctx, http.MethodPost, "/v1/mirror/usage", u, nil)
	}
	return api.Errorf(api.CodeUnavailable, "no node of region %s is known", f.cfg.Region)
}
