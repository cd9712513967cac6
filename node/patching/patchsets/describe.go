package patchsets

import (
	"context"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/node/nodes"
)

// describeTime limits one proposal, so that a node without a leader goes on with its other work.
const describeTime = 30 * time.Second

// describe tells the state what the sets contain that it does not know yet, and reports whether any is left. The leader
// does that: a proposal of each node would send the same set over every link again. The node that got the upload
// steps in after a while, because the leader may have no room for the payload.
func (p *PatchSets) describe(ctx context.Context, retries *nodes.Retries) (left bool) {
	leads := p.Replica.Cluster.IsLeader()
	for _, a := range p.Replica.State().SetsToDescribe(time.Now()) {
		if !leads && a.OriginNode != p.Replica.ID {
			continue
		}
		left = true
		tooEarly := !leads && time.Since(a.PublishedAt) < describeTime
		if tooEarly || !retries.Due(a.SHA256) {
			continue
		}
		if !p.Payloads.Swarm.Has(a.InfoHash) {
			p.Payloads.Request(a.InfoHash)
			continue
		}
		if err := p.proposeDescription(ctx, a); err != nil && ctx.Err() == nil {
			p.Logger.Warn("contents of a patch set not replicated", "version", a.Version, telemetry.KeyError, err)
			retries.Failed(a.SHA256)
		}
	}
	return left
}

func (p *PatchSets) proposeDescription(ctx context.Context, a api.Artifact) error {
	payload, err := p.payload(a)
	if err != nil {
		return err
	}
	entry, err := state.NewDescribeSet(a.Version, payload)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, describeTime)
	defer cancel()
	_, err = p.Replica.Propose(ctx, state.TypeDescribeSet, entry)
	return err
}
