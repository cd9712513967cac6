package compliance

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"redflag/api"
	"redflag/node/observed"
	"redflag/node/web"
)

// approval says who has approved a patch set. The history keeps it, because sets are withdrawn and
// the audit log drops its oldest records.
type approval struct {
	Set    string `cbor:"1,keyasint"`
	At     int64  `cbor:"2,keyasint"`
	Who    string `cbor:"3,keyasint,omitempty"`
	Record uint64 `cbor:"4,keyasint,omitempty"` // number of the audit record
}

// saveApprovals stores the approvals that the history lacks.
func (c *Compliance) saveApprovals(ctx context.Context) error {
	for _, a := range c.Replica.State().ArtifactsAfter(api.PatchesArtifact, "", web.MaxPage) {
		if a.Name != api.PatchesArtifact {
			continue
		}
		key := keyApproval + a.Version + "/" + strconv.FormatInt(a.PublishedAt.Unix(), 10)
		if _, ok := c.approved.Load(key); ok {
			continue
		}
		r, err := c.Store.Get(ctx, key)
		if err == nil && r.Key == "" {
			by := c.publication(a.PublishedAt)
			err = c.Store.Put(ctx, observed.Entry{Key: key, Value: approval{a.Version, a.PublishedAt.Unix(), by.Who, by.Seq}})
		}
		if err != nil {
			return err
		}
		c.approved.Store(key, true)
	}
	return nil
}

// publication returns the audit record of the log entry that published an artifact: the record and the artifact
// both have the entry's time. The result is empty if no signed request proves who published the artifact.
func (c *Compliance) publication(at time.Time) api.AuditRecord {
	st := c.Replica.State()
	for page := st.AuditLogBefore(0, web.MaxPage); len(page) > 0; page = st.AuditLogBefore(page[len(page)-1].Seq, web.MaxPage) {
		for _, r := range page {
			if r.Signed && r.Action == "POST /v1/artifacts" && r.At.Equal(at) {
				return r
			}
		}
	}
	return api.AuditRecord{}
}

// approvals returns the approvals of a period, oldest first.
func (c *Compliance) approvals(ctx context.Context, p period) (all []approval, err error) {
	if err := c.saveApprovals(ctx); err != nil { // the leader may not have seen the last approval yet
		return nil, err
	}
	err = c.Store.Each(ctx, keyApproval, func(r observed.Record) {
		if a := (approval{}); r.Decode(&a) && p.has(a.At) {
			all = append(all, a)
		}
	})
	if web.ScopeOf(ctx) != nil {
		all = c.approvalsInSight(ctx, all)
	}
	slices.SortStableFunc(all, func(a, b approval) int { return cmp.Compare(a.At, b.At) })
	return all, err
}

// approvalsInSight returns the approvals of the sets that a reader with a scope sees, without the numbers of their
// audit records: those count what others do.
func (c *Compliance) approvalsInSight(ctx context.Context, all []approval) (own []approval) {
	visible := c.Visible(ctx)
	for _, a := range all {
		if a.Record = 0; visible(api.PatchesArtifact, a.Set) {
			own = append(own, a)
		}
	}
	return own
}
