package patchsets

import (
	"maps"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/distro/sources"
)

// markUntested marks the updates that canaries still lack. It returns an error unless all canaries
// have reported what they lack, because a machine without such a report cannot count as a test.
func (p *PatchSets) markUntested(lacks *missingUpdates, canaries api.Selector) error {
	silent := p.selected(canaries)
	if len(silent) == 0 {
		return api.Errorf(api.CodeConflict, "--from selects no machine, so nothing is tested").WithHint("redflag agents lists the machines and their labels")
	}
	byName := map[string][]*update{}
	for _, u := range lacks.updates {
		byName[u.Name] = append(byName[u.Name], u)
	}
	scans := map[string]api.Inventory{}
	p.Replica.State().EachScan(func(id string, inv *api.Inventory, patches []*state.Patch) {
		if silent[id] == "" || inv.Unknown() || inv.BlindAt(time.Now()).Cause == api.CaveatNoScan {
			return
		}
		if delete(silent, id); inv.Manager == "" {
			return
		}
		scans[id] = *inv
		for _, lacked := range patches {
			for _, u := range byName[lacked.Name] {
				// A canary with older or newer lists has a different candidate, and lacks this update too.
				behind := lacked.Installed != u.Candidate && slices.Contains(u.systems, systemOf(inv))
				u.Untested = u.Untested || lacked.Arch == u.Arch && (lacked.Candidate == u.Candidate || behind)
			}
		}
	})
	for id, inv := range scans {
		p.markOlder(lacks, id, &inv)
	}
	if len(silent)+len(scans) == 0 {
		return api.Errorf(api.CodeConflict, "no machine in --from has a supported package manager, so nothing is tested").WithHint("choose other canaries")
	}
	if len(silent) == 0 {
		return nil
	}
	first := slices.Min(slices.Collect(maps.Keys(silent)))
	return api.Errorf(api.CodeConflict, "it is unknown what %d of the machines in --from have tested, such as %s: they have no recent scan, or the last one failed", len(silent), first).
		WithHint("redflag agents show %s says why; scan them again, or leave them out of --from", first)
}

// markOlder marks the updates for which a canary has an older version. The canary's scan omits an update if
// its package lists predate the update, or if a pin or a phased update withholds it.
func (p *PatchSets) markOlder(lacks *missingUpdates, canary string, inv *api.Inventory) {
	for _, u := range lacks.updates {
		if !u.Untested && slices.Contains(u.systems, systemOf(inv)) {
			have := p.Installed(canary, u.Name, u.Arch)
			u.Untested = have != "" && sources.OfManager(inv.Manager).Older(have, u.Candidate)
		}
	}
}

// systemOf returns the release of a machine's operating system.
func systemOf(inv *api.Inventory) string { return inv.OS.ID + " " + inv.OS.Version }
