// Package advisories knows what the updates that machines lack would fix. One node fetches each
// update into its mirror and reads its changelog, and node/observed copies the result to the others.
//
// It must never use anything but the machines' own package sources, and only those that operators allow.
package advisories

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"redflag/api"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/changelog"
	"redflag/node/observed"
	"redflag/node/replica"
)

// The key prefixes of records.
const (
	// keyLog is followed by a hash: that of a Debian package, or that of the log of an RPM package. Earlier
	// versions stored the latter by distribution and version, and the compliance history still refers to these.
	keyLog     = "changelog/"
	keyProblem = "unread/"  // why a node could not read a Debian package, by its hash
	keyOffer   = "offer/"   // see offerKey
	keySources = "sources/" // the URLs of a machine's indexes, by their hash
)

// maxCached is the number of updates whose records are kept in memory.
const maxCached = 20_000

// ID identifies an update of a machine for Fixes, and is empty if the scan lacks the details. If scans name
// files, the ID is the file's hash. Otherwise it names the version and the machine's repositories. Either way,
// what one machine claims does not affect the others.
func ID(inv *api.Inventory, u *api.PackageUpdate) string {
	switch {
	case !sources.OfManager(inv.Manager).ScansNameFiles:
		return offeredID(sourcesID(indexURLs(inv.Indexes)), u)
	case u.URL == "":
		return ""
	}
	return u.SHA256
}

// Finding is what the nodes have read about an update, for one installed version. It never changes, and
// machines with the same answer usually share the pointer.
type Finding struct {
	api.Fixes

	// Unread says that the nodes have not seen the changelog or have to read it again, so this may be a security
	// update. Incomplete says why.
	Unread bool

	advised bool       // a security advisory applies
	stored  *api.Fixes // what an outdated log says by itself
}

// FixesCVE reports whether the update fixes a CVE that the installed version has not fixed.
func (f *Finding) FixesCVE() bool { return len(f.CVEs) > len(f.NamedAgain) }

func (f *Finding) security() bool { return f.advised || f.FixesCVE() }

// past returns the fixes for the history, whose updates are not read again.
func (f *Finding) past() api.Fixes { return *cmp.Or(f.stored, &f.Fixes) }

var (
	nothing = &Finding{}
	noFile  = &Finding{Fixes: api.Fixes{Incomplete: "the nodes know no file of this version"}, Unread: true}
	waiting = &Finding{Fixes: api.Fixes{Incomplete: "the nodes have not read the changelog yet", Reading: true}, Unread: true}
)

// failed returns the finding after an error of the store. The next call may know more.
func failed(err error) *Finding {
	return &Finding{Fixes: api.Fixes{Incomplete: err.Error(), Reading: true}, Unread: true}
}

// Advisories answers from the stored changelogs. It is safe for concurrent use.
type Advisories struct {
	replica *replica.Replica
	store   *observed.Store
	changes atomic.Uint64

	mu       sync.Mutex
	logs     map[string]*cachedLog // by ID
	offers   map[string]offers     // by repomd.Spec
	settings map[string]string     // by region, see settingsOf
	applied  uint64                // the log index to which settings belongs
}

// cachedLog is what the store has for the ID of a log.
type cachedLog struct {
	findings map[string]*Finding // by installed version
	missing  bool
	problem  *problem // why it is missing, if a node has tried
}

// New returns the Advisories in a store.
func New(rp *replica.Replica, store *observed.Store) *Advisories {
	a := &Advisories{replica: rp, store: store, logs: map[string]*cachedLog{}, offers: map[string]offers{}, settings: map[string]string{}}
	store.Watch(a.forget)
	return a
}

// forget drops what a new record makes obsolete.
func (a *Advisories) forget(r observed.Record) {
	kind, id, _ := strings.Cut(r.Key, "/")
	switch kind + "/" {
	case keyLog, keyProblem, keyOffer:
		a.mu.Lock()
		defer a.mu.Unlock()
		spec, _, _ := strings.Cut(id, " ")
		delete(a.logs, id)
		delete(a.offers, spec)
		a.changes.Add(1)
	}
}

// Security reports whether an update of a machine is a security update: it comes from a security source, has
// a security advisory, or fixes a CVE that the installed version has not fixed. reading says that it is none
// so far, but the nodes have yet to read its changelog. Once they have tried and failed, reading is false, and
// Find says why the answer is incomplete.
func (a *Advisories) Security(ctx context.Context, inv *api.Inventory, u *api.PackageUpdate) (security, reading bool) {
	if u.Security {
		return true, false
	}
	f := a.Find(ctx, inv, u)
	return f.security(), f.Reading && !f.security()
}

// Find returns what an update fixes on a machine. It answers from memory, except after a change.
func (a *Advisories) Find(ctx context.Context, inv *api.Inventory, u *api.PackageUpdate) *Finding {
	if u.New() { // a new package replaces nothing
		return nothing
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if sources.OfManager(inv.Manager).ScansNameFiles {
		return a.inLog(ctx, ID(inv, u), u.Installed)
	}
	if !wellFormed(u) {
		return noFile
	}
	return a.inRepositories(ctx, specOf(u), inv.Indexes, u.Installed)
}

// FindOffered is like Find for the file that some indexes offer, whatever scans say about it. u has the hash of
// that file, and indexes is not empty. security says that the changelog or an advisory makes a security update.
func (a *Advisories) FindOffered(ctx context.Context, indexes []api.PackageIndex, u *api.PackageUpdate) (f *Finding, security bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case sources.OfIndex(indexes[0].URL).ScansNameFiles:
		f = a.inLog(ctx, u.SHA256, u.Installed)
	case wellFormed(u):
		f = a.inRepositories(ctx, specOf(u), indexes, u.Installed)
	default:
		f = noFile
	}
	return f, f.security()
}

// Fixes is like Find for an update of the past, by its ID. The caller must not change the lists of CVEs.
func (a *Advisories) Fixes(ctx context.Context, id, installed string) api.Fixes {
	if installed == "" {
		return api.Fixes{}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	key, spec, offered := strings.Cut(id, " ")
	if !offered || !strings.HasPrefix(key, keySources) {
		return a.inLog(ctx, id, installed).past()
	}
	r, err := a.store.Get(ctx, key)
	if err != nil {
		return failed(err).Fixes
	}
	var indexes []api.PackageIndex
	if !r.Decode(&indexes) {
		return waiting.Fixes
	}
	return a.inRepositories(ctx, spec, indexes, installed).past()
}

// inLog returns what the log with an ID says. The caller holds a.mu.
func (a *Advisories) inLog(ctx context.Context, id, installed string) *Finding {
	if id == "" {
		return noFile
	}
	c := a.logs[id]
	if c == nil {
		c = &cachedLog{findings: map[string]*Finding{}}
	}
	if !c.missing && c.findings[installed] == nil {
		if err := a.load(ctx, c, id, installed); err != nil {
			return failed(err)
		}
		remember(a.logs, id, c)
	}
	switch {
	case !c.missing:
		return c.findings[installed]
	case a.applies(c.problem):
		return c.problem.finding()
	}
	return waiting
}

// load adds the finding for an installed version to c, or the reason why there is none.
func (a *Advisories) load(ctx context.Context, c *cachedLog, id, installed string) error {
	r, err := a.store.Get(ctx, keyLog+id)
	if err != nil {
		return err
	}
	if log := new(changelog.Log); r.Decode(log) {
		fixes := sources.OfKind(log.Kind).FixedSince(log, installed)
		f := &Finding{Fixes: fixes, Unread: log.Unread, advised: log.Advised(installed)}
		if log.Outdated() {
			if r, err = a.store.Get(ctx, keyProblem+id); err != nil {
				return err
			}
			p := problem{Text: "the nodes have to read the changelog again after their upgrade"}
			tried := r.Decode(&p)
			f.Unread, f.Reading, f.Incomplete, f.stored = true, !tried, p.Text, &fixes
		}
		remember(c.findings, installed, f)
		return nil
	}
	if r, err = a.store.Get(ctx, keyProblem+id); err != nil {
		return err
	}
	if p := new(problem); r.Decode(p) {
		c.problem = p
	}
	c.missing = true
	return nil
}

// remember adds to a cache, which starts anew when it is full.
func remember[V any](cache map[string]V, key string, value V) {
	if len(cache) >= maxCached {
		clear(cache)
	}
	cache[key] = value
}

// problem says why a node has not read an update. It applies while the settings of the node's region are unchanged.
type problem struct {
	Text     string `cbor:"1,keyasint"`
	Region   string `cbor:"2,keyasint"`
	Settings string `cbor:"3,keyasint"`

	shown *Finding
}

func (p *problem) finding() *Finding {
	if p.shown == nil {
		p.shown = &Finding{Fixes: api.Fixes{Incomplete: p.Text}, Unread: true}
	}
	return p.shown
}

// settingsOf returns the settings that decide what the nodes of a region may fetch.
func (a *Advisories) settingsOf(region string) string {
	s := a.replica.State().SettingsFor(api.SettingsTarget{Region: region})
	return s.Get(api.SettingMirrorOrigins) + " " + s.Get(api.SettingChangelogs)
}

// applies reports whether there is a problem, and the settings are those under which it occurred. The caller holds a.mu.
func (a *Advisories) applies(p *problem) bool {
	if p == nil {
		return false
	}
	if applied := a.replica.State().Applied(); applied != a.applied {
		clear(a.settings)
		a.applied = applied
	}
	if _, ok := a.settings[p.Region]; !ok {
		a.settings[p.Region] = a.settingsOf(p.Region)
	}
	return p.Settings == a.settings[p.Region]
}

// Expire deletes the records that no report needs any more.
func (a *Advisories) Expire(ctx context.Context, now time.Time) (err error) {
	err = a.store.Expire(ctx, keyOffer, now.Add(-failureRetention), func(key string) bool { return !isFailedOffer(key) })
	for _, prefix := range []string{keyOffer, keySources, keyLog, keyProblem} {
		err = errors.Join(err, a.store.Expire(ctx, prefix, now.Add(-observed.Retention), nil))
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	clear(a.logs)
	clear(a.offers)
	return err
}
