package advisories

import (
	"context"
	"fmt"

	"redflag/api"
	"redflag/consensus/state"
)

// Caveat is inv.Caveat, and also reports pending updates that may be security updates without anybody knowing.
func (a *Advisories) Caveat(ctx context.Context, inv *api.Inventory, patches []*state.Patch) api.Caveat {
	c := inv.Caveat()
	if c.Cause != "" {
		return c
	}
	listed := 0
	for _, p := range patches {
		if p.New() {
			continue
		}
		if listed++; p.Security {
			continue
		}
		if f := a.Find(ctx, inv, &p.PackageUpdate); f.Unread && !f.security() {
			return api.Caveat{Cause: api.CaveatUnread, Reason: "a pending update may fix a CVE; " + f.Incomplete}
		}
	}
	if listed < inv.Pending {
		return api.Caveat{Cause: api.CaveatUnread, Reason: fmt.Sprintf("the scan lists only %d of %d pending updates", listed, inv.Pending)}
	}
	return c
}

// Changes returns a number that grows whenever the nodes have read an update, or have failed to.
func (a *Advisories) Changes() uint64 { return a.changes.Load() }
