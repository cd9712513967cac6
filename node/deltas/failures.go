package deltas

import (
	"cmp"
	"context"
	"slices"

	"redflag/internal/base/telemetry"
	"redflag/internal/deltas/deltaproto"
	"redflag/node/access"
)

// A report that a delta has failed is a claim, and the fault may be the machine's. So it counts for the machine's own
// site, and for the region only if a second site agrees. It ends with the revocation of the agent.

// maxFailures is the number of reports that a record keeps.
const maxFailures = 8

// fail records that a delta has not given its result on the caller's machine.
func (d *Deltas) fail(ctx context.Context, req *deltaproto.Request) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	agent := access.Identity(ctx).ID
	r, ok := d.records.find(req)
	if !ok || r.Outcome != deltaproto.Ready || d.failedFor(&r, agent) {
		return nil
	}
	r.FailedOn = append(r.FailedOn[max(0, len(r.FailedOn)+1-maxFailures):], agent)
	telemetry.For(ctx, d.log).Warn(telemetry.MessageDeltaWithdrawn,
		"result", req.Result.SHA256, telemetry.KeyAgent, agent, "whole_region", d.failedFor(&r, ""))
	return d.records.put(r.key(req), r)
}

// failedFor reports whether a delta is withheld from an agent, or for "" from all.
func (d *Deltas) failedFor(r *record, agent string) bool {
	siteOf := func(agent string) string { return cmp.Or(d.cfg.SiteOf(agent), "agent:"+agent) }
	var sites []string
	for _, id := range r.FailedOn {
		if a, ok := d.cfg.Replica.State().Agent(id); ok && a.RevokedAt.IsZero() && !slices.Contains(sites, siteOf(id)) {
			sites = append(sites, siteOf(id))
		}
	}
	return len(sites) > 1 || (len(sites) == 1 && agent != "" && sites[0] == siteOf(agent))
}
