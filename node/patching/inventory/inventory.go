// Package inventory knows every installed package of every machine, and finds the machines that have a package.
//
// A dictionary names each package once, and a machine's list is a set of positions in it. Each node
// writes to a dictionary of its own, so nodes need not agree on positions, and node/observed copies
// dictionaries and lists to all of them, with the difference between each list and the one before it.
// This package must never write to the replicated log.
package inventory

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/distro/sources"
	"redflag/node/observed"
	"redflag/node/replica"
	"redflag/node/web"
)

// The key prefixes of records.
const (
	keyPage   = "dictionary/" // followed by the dictionary's ID, a slash and the first position
	keyList   = "packages/"   // followed by the agent's ID
	keyChange = "change/"     // followed by the agent's ID, a slash and the time
)

// page is a part of a dictionary. It never changes.
type page struct {
	Dictionary string   `cbor:"1,keyasint"`
	First      int      `cbor:"2,keyasint"`
	Lines      []string `cbor:"3,keyasint"`
}

// appendTo returns a dictionary with the page's packages, or as it is if the page is not its next one.
func (p page) appendTo(dictionary []api.Package) []api.Package {
	if p.First != len(dictionary) {
		return dictionary
	}
	for _, line := range p.Lines {
		x, _ := api.ParsePackage(line) // a malformed line keeps its position
		dictionary = append(dictionary, x)
	}
	return dictionary
}

// list holds the packages of a machine. It is replaced as a whole, never modified.
type list struct {
	Dictionary string  `cbor:"1,keyasint"`
	Packages   numbers `cbor:"2,keyasint"`
	Digest     string  `cbor:"3,keyasint"`
	// Enrolled tells the machine from others with the same ID, in Unix microseconds. It may be 0 in stored lists.
	Enrolled int64 `cbor:"4,keyasint,omitempty"`

	changed time.Time
	seq     int64 // Seq of the list's record
}

// Inventory has all lists in memory. It is safe for concurrent use.
type Inventory struct {
	replica *replica.Replica
	store   *observed.Store
	copied  func(seq int64) bool

	reports, novelties web.Sources // rate limits for each agent
	writer             writer

	mu           sync.RWMutex
	dictionaries map[string][]api.Package // only appended to
	lists        map[string]*list         // by agent
	byDigest     map[string]*list         // the latest list with each digest
}

// New returns an Inventory that is empty until Load. copied reports whether another node has a record.
func New(rp *replica.Replica, store *observed.Store, copied func(seq int64) bool) *Inventory {
	inv := &Inventory{
		replica: rp, store: store, copied: copied,
		dictionaries: map[string][]api.Package{}, lists: map[string]*list{}, byDigest: map[string]*list{},
	}
	store.Watch(inv.add)
	return inv
}

// Load reads the stored lists. Nothing may write to the store meanwhile.
func (inv *Inventory) Load(ctx context.Context) error {
	return errors.Join(inv.store.Each(ctx, keyPage, inv.add), inv.store.Each(ctx, keyList, inv.add))
}

func (inv *Inventory) add(r observed.Record) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	var p page
	if strings.HasPrefix(r.Key, keyPage) && r.Decode(&p) && p.First == len(inv.dictionaries[p.Dictionary]) {
		inv.dictionaries[p.Dictionary] = p.appendTo(inv.dictionaries[p.Dictionary])
	}
	l := &list{changed: r.Time(), seq: r.Seq}
	if agent, ok := strings.CutPrefix(r.Key, keyList); ok && r.Decode(l) {
		inv.forget(agent)
		inv.lists[agent], inv.byDigest[l.Digest] = l, l
	}
}

// forget removes the list of an agent. The caller holds mu.
func (inv *Inventory) forget(agent string) {
	if l := inv.lists[agent]; l != nil && inv.byDigest[l.Digest] == l {
		delete(inv.byDigest, l.Digest)
	}
	delete(inv.lists, agent)
}

// listOf returns the list of an agent with its dictionary, or nil.
func (inv *Inventory) listOf(agent string) (*list, []api.Package) {
	a, _, _ := inv.replica.State().Member(agent)
	return inv.listSince(agent, a.EnrolledAt)
}

// listSince is listOf for a caller that knows the agent's enrolment. The list of a replaced machine does not count.
func (inv *Inventory) listSince(agent string, enrolled time.Time) (*list, []api.Package) {
	inv.mu.RLock()
	l := inv.lists[agent]
	var dictionary []api.Package
	if l != nil {
		dictionary = inv.dictionaries[l.Dictionary]
	}
	inv.mu.RUnlock()
	if l == nil || cmp.Or(l.Enrolled, l.changed.UnixMicro()) >= enrolled.UnixMicro() {
		return l, dictionary
	}
	// A list without Enrolled may be that of a new machine which had the same. A revocation deletes the scan.
	if l.Enrolled == 0 {
		if _, scanned := inv.replica.State().Inventory(agent); scanned {
			return l, dictionary
		}
	}
	return nil, nil
}

// Newest returns the newest version of an operating system package that a machine has, or "".
func (inv *Inventory) Newest(agent, name, arch string) (version string) {
	l, dictionary := inv.listOf(agent)
	if l == nil {
		return ""
	}
	for i := range l.Packages.below(len(dictionary)) {
		p := &dictionary[i]
		if p.Name == name && p.Arch == arch && (version == "" || sources.OfKind(p.Kind).Older(version, p.Version)) {
			version = p.Version
		}
	}
	return version
}

// Expire deletes old changes, old lists of agents that have left, and old dictionaries that neither uses.
func (inv *Inventory) Expire(ctx context.Context, now time.Time) error {
	before := now.Add(-2 * dictionaryLife) // no node writes to a dictionary with a page of this age
	err := inv.store.Expire(ctx, keyList, before, func(key string) bool {
		agent := strings.TrimPrefix(key, keyList)
		if a, _, ok := inv.replica.State().Member(agent); ok && a.RevokedAt.IsZero() {
			return true
		}
		inv.mu.Lock()
		defer inv.mu.Unlock()
		inv.forget(agent)
		return false
	})
	used := inv.usedDictionaries() // before the changes, so that a list that is replaced meanwhile counts in one of them
	ofChanges, changesErr := inv.expireChanges(ctx, now)
	if changesErr != nil {
		return errors.Join(err, changesErr)
	}
	return errors.Join(err, inv.store.Expire(ctx, keyPage, before, func(key string) bool {
		id, _, _ := strings.Cut(strings.TrimPrefix(key, keyPage), "/")
		if !used[id] {
			inv.mu.Lock()
			defer inv.mu.Unlock()
			delete(inv.dictionaries, id)
		}
		return used[id] || ofChanges[id]
	}))
}

func (inv *Inventory) usedDictionaries() map[string]bool {
	inv.mu.RLock()
	defer inv.mu.RUnlock()
	used := map[string]bool{}
	for _, l := range inv.lists {
		used[l.Dictionary] = true
	}
	return used
}

// Each calls each with the packages of the selected machines. It reads equal lists once.
func (inv *Inventory) Each(selected func(agent string) bool, each func(*api.Package)) {
	inv.mu.RLock()
	agents := slices.Collect(maps.Keys(inv.lists))
	inv.mu.RUnlock()
	read := map[string]bool{}
	for _, agent := range agents {
		l, dictionary := inv.listOf(agent)
		if l == nil || read[l.Digest] || !selected(agent) {
			continue
		}
		read[l.Digest] = true
		for i := range l.Packages.below(len(dictionary)) {
			each(&dictionary[i])
		}
	}
}
