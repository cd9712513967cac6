package patchsets

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"redflag/api"
	"redflag/consensus/state"
)

const (
	// maxGroups is the number of groups that are sent to an operator. The omitted groups are small.
	maxGroups = 2000
	// maxMembers is the number of agents per group that are named to the operator.
	maxMembers = 100
	// maxAsked is the number of agents of a group that are asked: the first answer counts.
	maxAsked = 3
)

// group is a set of machines that have the same packages and package sources, and lack the same updates.
type group struct {
	system      string
	fingerprint string
	agents      []string
}

// join adds a machine to its group.
func (l *missingUpdates) join(id string, inv *api.Inventory, patches []*state.Patch) {
	type update struct {
		Name, Installed, Candidate, Arch string
		Held                             bool
	}
	all := make([]update, 0, len(patches))
	for _, u := range patches {
		all = append(all, update{u.Name, u.Installed, u.Candidate, u.Arch, u.Held})
	}
	slices.SortFunc(all, func(a, b update) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Arch, b.Arch)) })
	b, err := json.Marshal([]any{inv.Manager, inv.OS.ID, inv.OS.Version, inv.OS.Arch, inv.Indexes, inv.Fingerprint, inv.Unknown(), all, l.excluded[id]})
	if err != nil { // marshalling these types cannot fail
		return
	}
	sum := sha256.Sum256(b)
	k := hex.EncodeToString(sum[:])
	if l.groups[k] == nil {
		l.groups[k] = &group{system: strings.TrimSpace(cmp.Or(inv.OS.Name, inv.OS.ID+" "+inv.OS.Version) + " " + inv.OS.Arch), fingerprint: inv.Fingerprint}
	}
	l.groups[k].agents = append(l.groups[k].agents, id)
}

// ungroup takes agents out of their groups, so that no other machine rehearses for them.
func (l *missingUpdates) ungroup(sorted []string) {
	for key, g := range l.groups {
		g.agents = slices.DeleteFunc(g.agents, func(id string) bool {
			_, found := slices.BinarySearch(sorted, id)
			return found
		})
		if len(g.agents) == 0 {
			delete(l.groups, key)
		}
	}
}

// groupsOf returns the groups, largest first. online lists the agents that are currently polling.
func (l *missingUpdates) groupsOf(online []string) []api.PatchGroup {
	polls := map[string]bool{}
	for _, id := range online {
		polls[id] = true
	}
	var out []api.PatchGroup
	for _, g := range slices.Collect(maps.Values(l.groups)) {
		entry := api.PatchGroup{Agents: len(g.agents), Example: g.agents[0], Members: g.agents[:min(len(g.agents), maxMembers)], System: g.system}
		entry.Fingerprint = g.fingerprint
		for _, id := range g.agents {
			if polls[id] && len(entry.Online) < maxAsked {
				entry.Online = append(entry.Online, id)
			}
		}
		out = append(out, entry)
	}
	slices.SortFunc(out, func(a, b api.PatchGroup) int {
		return cmp.Or(cmp.Compare(b.Agents, a.Agents), cmp.Compare(a.Example, b.Example))
	})
	return out[:min(len(out), maxGroups)]
}
