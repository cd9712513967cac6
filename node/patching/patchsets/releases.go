package patchsets

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/distro/sources"
)

// nameReleases gives each index of a draft the releases of its users. With same, it leaves out those that the index would
// upgrade to another release, drops an index that nobody may use, and reports whether it has left out any.
func nameReleases(out *api.PatchDraft, lacks *missingUpdates, open sources.Open, same bool) (leftOut bool) {
	var usable []api.FrozenIndex
	for _, index := range out.Set.Indexes {
		own, others := releasesOf(&index, lacks.sourceOf(&index), open)
		for _, release := range slices.Sorted(maps.Keys(others)) {
			if same {
				out.Set.Skipped = append(out.Set.Skipped, others[release])
				leftOut = true
			} else {
				out.OtherRelease = append(out.OtherRelease, others[release])
				own = append(own, release)
			}
		}
		if len(own) > 0 {
			slices.Sort(own)
			index.Releases = slices.Compact(own)
			usable = append(usable, index)
		}
	}
	out.Set.Indexes = usable
	return leftOut
}

// withinReleases reads the scans again. A machine that may not use one of its frozen sources lacks only what the set has
// for its release.
func (p *PatchSets) withinReleases(machines api.Selector, lacks *missingUpdates, frozen []api.FrozenIndex, set *api.PatchSet) (*missingUpdates, error) {
	if len(set.Indexes) == 0 {
		last := set.Skipped[len(set.Skipped)-1]
		return nil, api.Errorf(api.CodeConflict, "no repository can be approved: %s: %s", last.URL, last.Reason).
			WithHint("name the machines' own release in their sources; to upgrade them, use redflag patches approve --release")
	}
	offered, err := readCatalog(set.Indexes, lacks, p.Mirror.Content)
	if err != nil {
		return nil, err
	}
	lacks = p.missingUpdates(machines, func(inv *api.Inventory, scanned []*state.Patch) []*state.Patch {
		for _, index := range frozen {
			usable := func(i api.FrozenIndex) bool { return i.Origins[0] == index.Origins[0] && i.AppliesTo(inv.OS.Release()) }
			if uses(inv, index.Origins[0]) && !slices.ContainsFunc(set.Indexes, usable) {
				return offered.updatesOf(inv, scanned)
			}
		}
		return scanned
	})
	offered.offerTo(lacks)
	return lacks, nil
}

// releasesOf divides the releases of a source's users into those that its index is for, and the others. If the
// machines of one release disagree, most decide: a single scan must not take a source away from all of them.
func releasesOf(index *api.FrozenIndex, s *source, open sources.Open) (own []string, others map[string]api.SkippedSource) {
	others = map[string]api.SkippedSource{}
	header := headerOf(index, open)
	votes := map[string]int{} // for the index, by release
	for system, agents := range s.systems {
		release := system.Release()
		if !crosses(header, system) {
			own = append(own, release)
			if canTell(header, system) {
				votes[release] += len(agents)
			}
			continue
		}
		votes[release] -= len(agents)
		reason := fmt.Sprintf("it is for another release, %s %.40s, and the machines run %s", header.Origin, header.Codename, release)
		others[release] = api.SkippedSource{URL: index.Origins[0], Reason: reason, Agents: agents}
	}
	maps.DeleteFunc(others, func(release string, _ api.SkippedSource) bool { return votes[release] > 0 })
	return slices.DeleteFunc(own, func(release string) bool { return others[release].URL != "" }), others
}

// headerOf returns what an index says about its distribution. Only apt's indexes say anything.
func headerOf(index *api.FrozenIndex, open sources.Open) *sources.Release {
	file, err := open(index.Content)
	if err != nil { // then the operator cannot fetch it either, and signs nothing
		return &sources.Release{}
	}
	defer file.Close()
	header, err := sources.ReadRelease(file)
	if err != nil {
		return &sources.Release{}
	}
	return header
}

// canTell reports whether a system says enough about itself to be compared with a source.
func canTell(header *sources.Release, system api.OSFacts) bool {
	return system.Codename != "" || strings.EqualFold(header.Origin, system.ID)
}

// crosses reports whether a source is for another release than that of a system. A rolling system has none.
func crosses(header *sources.Release, system api.OSFacts) bool {
	switch {
	case system.Release() == system.ID || header.Codename == "" || !canTell(header, system):
		return false
	case system.Codename != "":
		return sources.OtherRelease(header.Origin, header.Codename, system.Codename)
	case system.ID == "ubuntu": // a stored scan may have no codename
		return cmp.Or(header.Version, system.Version) != system.Version
	}
	_, codename, _ := strings.Cut(strings.TrimSuffix(system.Name, ")"), "(") // as in "Debian GNU/Linux 12 (bookworm)"
	return sources.OtherRelease(header.Origin, header.Codename, codename)
}
