package estimates

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/deltas/deltaproto"
	"redflag/node/deltas"
)

const (
	// listShare is the part of a list, as a divisor, that its delta takes after a point release. Other changes take less.
	listShare = 30
	// setTalk is the bytes of a machine's commands, signatures, logs and reports for a patch set.
	setTalk = 40_000
)

// needLists adds the indexes and lists of a set that machines lack, and what else the set costs each of them. A
// machine has a file if it has refreshed its lists since the source changed that. modified returns this time, or zero.
func (all fleet) needLists(set *api.PatchSet, eachScan func(func(string, *api.Inventory, []*state.Patch)), modified func(sha256 string) time.Time) {
	var lists []list
	for _, index := range set.Indexes {
		for _, c := range append([]api.Content{index.Content}, index.Lists...) {
			l := list{index: index.Origins[0], url: c.Origins[len(c.Origins)-1], changed: cmp.Or(modified(c.SHA256), set.Frozen.AddDate(0, 0, -1))}
			l.whole = &file{Step: deltas.Step{Result: c.SHA256}, size: c.Size}
			if l.patched = l.whole; c.Size >= deltaproto.LeastSize {
				l.patched = &file{Step: l.whole.Step, size: c.Size, deltas: deltas.FormSizes{deltaproto.Quick: c.Size / listShare}, rebuild: time.Nanosecond}
			}
			lists = append(lists, l)
		}
	}
	scanned := map[string]bool{}
	eachScan(func(id string, scan *api.Inventory, _ []*state.Patch) {
		if m := all[id]; m != nil && !scan.Unknown() {
			scanned[id] = true
			for _, l := range lists {
				m.need(l.lackedBy(scan)...)
			}
		}
	})
	for id, m := range all {
		m.talk = setTalk
		for _, l := range lists {
			if !scanned[id] {
				m.need(l.whole)
			}
		}
	}
}

// list is an index of a package source, or one of its lists.
type list struct {
	index, url     string
	changed        time.Time
	whole, patched *file
}

// lackedBy returns the file that a machine has to fetch for the list, if any.
func (l *list) lackedBy(scan *api.Inventory) []*file {
	switch {
	case !slices.ContainsFunc(scan.Indexes, l.isOf):
		return nil
	case scan.Refreshed.IsZero():
		return []*file{l.whole}
	case scan.Refreshed.After(l.changed):
		return nil
	case scan.Manager == "apt":
		return []*file{l.patched}
	}
	return []*file{l.whole}
}

// isOf reports whether a machine that uses an index uses the list.
func (l *list) isOf(index api.PackageIndex) bool {
	named := func(name string) bool { return strings.Contains(l.url, "/"+name) }
	return folderOf(index.URL) == folderOf(l.index) && (l.url == l.index || len(index.Lists) == 0 || slices.ContainsFunc(index.Lists, named))
}

// folderOf returns the part of an index's URL that does not depend on whether it is called InRelease or Release.
func folderOf(url string) string { return url[:strings.LastIndexByte(url, '/')+1] }
