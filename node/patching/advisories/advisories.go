// Package advisories knows what the updates that machines lack would fix. One node fetches each
// update into its mirror and reads its changelog, and node/observed copies the result to the others.
//
// It must never use anything but the machines' own package sources, and only those that operators allow.
package advisories

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/sources"
	"redflag/internal/sources/changelog"
	"redflag/internal/sources/repomd"
	"redflag/node/observed"
	"redflag/node/replica"
)

// The key prefixes of records. Each is followed by the ID of an update.
const (
	keyLog     = "changelog/"
	keyProblem = "unread/" // why a node could not read the changelog
)

// maxCached is the number of answers that are kept in memory.
const maxCached = 20_000

// ID identifies the file of an update, and is empty if the scan lacks the details. If scans name files, the ID
// is the file's hash, so that a false claim by one machine does not affect the others.
func ID(inv *api.Inventory, u *api.PackageUpdate) string {
	if !sources.OfManager(inv.Manager).ScansNameFiles {
		return inv.OS.ID + "/" + repomd.Spec(u.Name, u.Candidate, u.Arch)
	}
	if u.URL == "" {
		return ""
	}
	return u.SHA256
}

// Advisories answers from the stored changelogs. It is safe for concurrent use.
type Advisories struct {
	replica *replica.Replica
	store   *observed.Store

	mu    sync.Mutex
	cache map[[2]string]api.Fixes // by ID and installed version
}

// New returns the Advisories in a store.
func New(rp *replica.Replica, store *observed.Store) *Advisories {
	a := &Advisories{replica: rp, store: store, cache: map[[2]string]api.Fixes{}}
	store.Watch(func(r observed.Record) {
		if strings.HasPrefix(r.Key, keyLog) {
			a.mu.Lock()
			defer a.mu.Unlock()
			clear(a.cache)
		}
	})
	return a
}

// Fixes returns what an update fixes on a machine with the installed version. The caller must not
// change the list of CVEs.
func (a *Advisories) Fixes(ctx context.Context, id, installed string) api.Fixes {
	if installed == "" { // a new package replaces nothing
		return api.Fixes{}
	}
	if id == "" {
		return api.Fixes{Incomplete: "the nodes know no file of this version"}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	key := [2]string{id, installed}
	if fixes, ok := a.cache[key]; ok {
		return fixes
	}
	r, err := a.store.Get(ctx, keyLog+id)
	if err != nil {
		return api.Fixes{Incomplete: err.Error()}
	}
	var log changelog.Log
	if !r.Decode(&log) {
		return a.unread(ctx, id)
	}
	if len(a.cache) == maxCached {
		clear(a.cache)
	}
	a.cache[key] = sources.OfKind(log.Kind).FixedSince(&log, installed)
	return a.cache[key]
}

// problem says why a node has not read an update. It applies while the settings of the node's region are unchanged.
type problem struct {
	Text     string `cbor:"1,keyasint"`
	Region   string `cbor:"2,keyasint"`
	Settings string `cbor:"3,keyasint"`
}

// settingsOf returns the settings that decide what the nodes of a region may fetch.
func (a *Advisories) settingsOf(region string) string {
	s := a.replica.State().SettingsFor(api.SettingsTarget{Region: region})
	return s.Get(api.SettingMirrorOrigins) + " " + s.Get(api.SettingChangelogs)
}

// unread returns why an update has no changelog in the store.
func (a *Advisories) unread(ctx context.Context, id string) api.Fixes {
	var p problem
	if r, err := a.store.Get(ctx, keyProblem+id); err == nil && r.Decode(&p) && p.Settings == a.settingsOf(p.Region) {
		return api.Fixes{Incomplete: p.Text}
	}
	return api.Fixes{Incomplete: "the nodes have not read the changelog yet", Reading: true}
}

// Expire deletes the records that no report needs any more.
func (a *Advisories) Expire(ctx context.Context, now time.Time) error {
	before := now.Add(-observed.Retention)
	return errors.Join(a.store.Expire(ctx, keyLog, before, nil), a.store.Expire(ctx, keyProblem, before, nil))
}
