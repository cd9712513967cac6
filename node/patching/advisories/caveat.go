package advisories

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/text"
)

// Caveat is inv.Caveat, and also reports pending updates that may be security updates without anybody knowing.
func (a *Advisories) Caveat(ctx context.Context, inv *api.Inventory, patches []*state.Patch) api.Caveat {
	c := inv.Caveat()
	if c.Cause != "" {
		return c
	}
	if names := a.unjudged(ctx, inv, patches); names != "" {
		return api.Caveat{Cause: api.CaveatUnjudged, Reason: "these may be security updates: " + names}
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

// maxNamed is the number of packages that a reason names for one source.
const maxNamed = 3

// unjudged names, by source, the updates that only a changelog could mark as security updates, and that it does not mark.
// That proves nothing: most vendors name no CVEs there.
func (a *Advisories) unjudged(ctx context.Context, inv *api.Inventory, patches []*state.Patch) string {
	byVendor := map[string][]string{}
	for _, p := range patches {
		if p.Vendor == "" {
			continue
		}
		if security, _ := a.Security(ctx, inv, &p.PackageUpdate); !security {
			byVendor[p.Vendor] = append(byVendor[p.Vendor], p.Name)
		}
	}
	var parts []string
	for _, vendor := range slices.Sorted(maps.Keys(byVendor)) {
		names := byVendor[vendor]
		slices.Sort(names)
		parts = append(parts, text.Some(names, len(names), maxNamed)+" from "+vendor)
	}
	return strings.Join(parts, "; ")
}

// Changes returns a number that grows whenever the nodes have read an update, or have failed to.
func (a *Advisories) Changes() uint64 { return a.changes.Load() }
