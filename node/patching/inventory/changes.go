package inventory

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/api"
	"redflag/node/observed"
)

// change is the difference between two lists of a machine, as positions in their dictionaries. It never changes.
type change struct {
	Since         int64   `cbor:"1,keyasint"` // when the old list arrived, in Unix seconds
	OldDictionary string  `cbor:"2,keyasint,omitempty"`
	Removed       numbers `cbor:"3,keyasint,omitempty"`
	Dictionary    string  `cbor:"4,keyasint"` // also that of Removed, if OldDictionary is empty
	Added         numbers `cbor:"5,keyasint,omitempty"`
	// From and To are the marks of the two lists. They show whether a change is missing between two others.
	From uint32 `cbor:"6,keyasint"`
	To   uint32 `cbor:"7,keyasint"`
}

// mark returns the first four bytes of a list's digest.
func mark(digest string) uint32 {
	n, _ := strconv.ParseUint(digest[:min(len(digest), 8)], 16, 32) // a malformed digest shows as a gap
	return uint32(n)
}

// changeTo returns the record of the difference between an agent's list and next, whose lines are at positions.
// It returns none for a machine's first list.
func (inv *Inventory) changeTo(agent string, next list, lines api.PackageLines, positions []int, now time.Time) []observed.Entry {
	old, dictionary := inv.listOf(agent)
	if old == nil {
		return nil
	}
	had, hadImages := map[string]int{}, false
	for i := range old.Packages.below(len(dictionary)) {
		had[dictionary[i].Line()], hadImages = i, hadImages || dictionary[i].Kind == api.PackageImage
	}
	// A list also lacks images before the first scan, and while the container engine does not answer.
	images := slices.ContainsFunc(lines, isKind(api.PackageImage)) && (hadImages || inv.knowsImages(agent))
	counts := func(line string) bool {
		return !isKind(api.PackageSource)(line) && (images || !isKind(api.PackageImage)(line))
	}
	var removed, added []int
	for i, line := range lines {
		if _, ok := had[line]; !ok && counts(line) {
			added = append(added, positions[i])
		}
		delete(had, line)
	}
	for line, at := range had {
		if counts(line) {
			removed = append(removed, at)
		}
	}
	c := change{
		Since: old.changed.Unix(), Removed: newNumbers(removed), Dictionary: next.Dictionary, Added: newNumbers(added),
		From: mark(old.Digest), To: mark(next.Digest),
	}
	if old.Dictionary != next.Dictionary && len(removed) > 0 {
		c.OldDictionary = old.Dictionary
	}
	return []observed.Entry{{Key: keyChange + agent + "/" + strconv.FormatInt(now.UnixMicro(), 36), Value: c}}
}

func isKind(kind api.PackageKind) func(line string) bool {
	suffix := " " + string(kind)
	return func(line string) bool { return strings.HasSuffix(line, suffix) }
}

// knowsImages reports whether the last scan of a machine has listed all its images. An agent sends its list before
// the scan that has changed it.
func (inv *Inventory) knowsImages(agent string) bool {
	scan, ok := inv.replica.State().Inventory(agent)
	return ok && !scan.At.IsZero() && !scan.ImagesUnknown
}

// Change is the difference between two successive lists of a machine.
type Change struct {
	Since, At time.Time // when the two lists arrived
	Packages  []Changed // sorted by name
	// Incomplete says that packages of this change cannot be read, or that a change next to it is missing.
	Incomplete bool
}

// Changed is a package of a Change.
type Changed struct {
	Kind api.PackageKind
	api.ChangedPackage
}

// Changes returns the changes of a machine, oldest first. reported is false if this node has no list of the machine.
func (inv *Inventory) Changes(ctx context.Context, agent string) (all []Change, reported bool, err error) {
	var records []observed.Record
	before, _ := inv.listOf(agent)
	if err := inv.store.Each(ctx, keyChange+agent+"/", func(r observed.Record) { records = append(records, r) }); err != nil {
		return nil, before != nil, err
	}
	dictionaries := map[string][]api.Package{}
	a, _, _ := inv.replica.State().Member(agent)
	var last uint32
	// breaks reports whether a change is missing before a list. A new machine does not continue the one that it replaced.
	breaks := func(list uint32, at time.Time) bool {
		return len(all) > 0 && list != last && all[len(all)-1].At.Before(a.EnrolledAt) == at.Before(a.EnrolledAt)
	}
	for _, r := range records {
		var c change
		if !r.Decode(&c) {
			all = append(all, Change{At: r.Time(), Incomplete: true})
			continue
		}
		oldDictionary := cmp.Or(c.OldDictionary, c.Dictionary)
		for _, id := range []string{oldDictionary, c.Dictionary} {
			if _, ok := dictionaries[id]; !ok {
				if dictionaries[id], err = inv.dictionary(ctx, id); err != nil {
					return nil, before != nil, err
				}
			}
		}
		removed, allRemoved := lookUp(c.Removed, dictionaries[oldDictionary])
		added, allAdded := lookUp(c.Added, dictionaries[c.Dictionary])
		one := Change{Since: time.Unix(c.Since, 0).UTC(), At: r.Time(), Incomplete: !allRemoved || !allAdded || breaks(c.From, r.Time())}
		if allRemoved && allAdded { // half of an upgrade would look like a removal or a new package
			one.Packages = pair(removed, added)
		}
		all, last = append(all, one), c.To
	}
	// A stored list may lack its changes.
	if before != nil && breaks(mark(before.Digest), before.changed) && before.changed.After(all[len(all)-1].At) {
		all = append(all, Change{At: before.changed, Incomplete: true})
	}
	return all, before != nil, nil
}

// dictionary returns a dictionary. One that no list uses any more is only on disk.
func (inv *Inventory) dictionary(ctx context.Context, id string) ([]api.Package, error) {
	inv.mu.RLock()
	packages := inv.dictionaries[id]
	inv.mu.RUnlock()
	if packages != nil {
		return packages, nil
	}
	err := inv.store.Each(ctx, keyPage+id+"/", func(r observed.Record) {
		if p := (page{}); r.Decode(&p) {
			packages = p.appendTo(packages)
		}
	})
	return packages, err
}

// lookUp returns the packages at positions. complete is false if the dictionary lacks one.
func lookUp(positions numbers, dictionary []api.Package) (packages []api.Package, complete bool) {
	for i := range positions.below(dictionarySize + api.MaxPackages) {
		if i >= len(dictionary) {
			return nil, false
		}
		packages = append(packages, dictionary[i])
	}
	return packages, true
}

// pair joins the removed and the added version of each package. Of a package that is installed in several versions
// at once, such as a kernel, the others stay separate.
func pair(removed, added []api.Package) (all []Changed) {
	gone := map[api.Package]int{} // the index in all, by the package without its versions
	identity := func(p api.Package) api.Package { return api.Package{Kind: p.Kind, Name: p.Name, Arch: p.Arch} }
	for _, p := range removed {
		gone[identity(p)] = len(all)
		all = append(all, Changed{p.Kind, api.ChangedPackage{Name: p.Name, Arch: p.Arch, From: p.Version}})
	}
	for _, p := range added {
		if i, ok := gone[identity(p)]; ok && all[i].To == "" {
			all[i].To = p.Version
		} else {
			all = append(all, Changed{p.Kind, api.ChangedPackage{Name: p.Name, Arch: p.Arch, To: p.Version}})
		}
	}
	slices.SortStableFunc(all, func(a, b Changed) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Arch, b.Arch))
	})
	return slices.DeleteFunc(all, func(c Changed) bool { return c.From == c.To })
}

// expireChanges deletes the changes that are older than history.age, and returns the dictionaries of the others.
func (inv *Inventory) expireChanges(ctx context.Context, now time.Time) (used map[string]bool, err error) {
	if err := inv.store.Expire(ctx, keyChange, now.Add(-inv.replica.Settings().Duration(api.SettingHistoryAge)), nil); err != nil {
		return nil, fmt.Errorf("expire changes of packages: %w", err)
	}
	used = map[string]bool{}
	return used, inv.store.Each(ctx, keyChange, func(r observed.Record) {
		if c := (change{}); r.Decode(&c) {
			used[c.Dictionary], used[c.OldDictionary] = true, true
		}
	})
}
