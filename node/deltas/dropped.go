package deltas

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/deltas/archives"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/pkgbase"
)

// On a first patch day, sources have dropped most installed versions, and none has passed through the mirror.
// They come from the operator's folder or from archives of snapshots.

const (
	// folderName is in the data directory. It is not a setting, so that the API gives nobody a choice of the node's files.
	folderName = "old-packages"
	// The pauses before prefetch returns to a version after a failure, and otherwise.
	prefetchRetry  = 15 * time.Minute
	prefetchRepeat = 7 * 24 * time.Hour
)

func (d *Deltas) openArchives() {
	scratch := filepath.Join(d.records.dir, "downloads")
	_ = os.RemoveAll(scratch) // left by a crash
	d.folder.Dir = d.cfg.Replica.Path(folderName)
	d.archives = archives.New(archives.Config{
		Mirror: d.cfg.Mirror, Indexes: d.indexURLs, Scratch: scratch,
		URLs: func() []string { return d.cfg.Replica.Settings().Archives() },
	})
}

// ArchiveFailures returns the archives of snapshots that fail.
func (d *Deltas) ArchiveFailures() []archives.Failure { return d.archives.Failures() }

func (d *Deltas) usesArchives() bool {
	return len(d.cfg.Replica.Settings().Archives()) > 0 && !d.thrifty() && !d.cfg.Mirror.OnDemand()
}

func (d *Deltas) indexURLs() []string {
	urls := map[string]bool{}
	d.cfg.Replica.State().EachScan(func(_ string, scan *api.Inventory, _ []*state.Patch) {
		for _, index := range scan.Indexes {
			urls[index.URL] = true
		}
	})
	return slices.Collect(maps.Keys(urls))
}

// fetchDropped gets the installed version that an update replaces to this node, or returns archives.ErrMissing.
func (d *Deltas) fetchDropped(ctx context.Context, installed pkgbase.Package, update api.Content) (api.Content, error) {
	file, err := d.folder.Fetch(ctx, d.cfg.Mirror, installed)
	if err != nil && !errors.Is(err, archives.ErrMissing) {
		d.log.Warn("folder of old packages not used", "package", installed.Name, telemetry.KeyError, err)
	}
	if err == nil || !d.usesArchives() || len(update.Origins) == 0 {
		return file, err
	}
	return d.archives.Fetch(ctx, archives.Wanted{Package: installed, UpdateURL: update.Origins[0], UpdateSize: update.Size})
}

// prefetch fetches the versions that pending updates replace, until ctx ends. Archives are slow, so it does not wait for
// a patch set.
func (d *Deltas) prefetch(ctx context.Context) {
	var (
		updates  map[pkgbase.Package]api.Content
		settings string
	)
	resting := map[pkgbase.Package]time.Time{} // until when
	d.cfg.Replica.Survey(ctx, func() { updates = d.pendingUpdates() }, func(round *backoff.Round) {
		if now := d.supplySettings(); now != settings {
			settings = now
			clear(resting)
		}
		maps.DeleteFunc(resting, func(_ pkgbase.Package, until time.Time) bool { return time.Now().After(until) })
		for installed, update := range updates {
			if resting[installed].IsZero() && ctx.Err() == nil && d.usesArchives() {
				pause := d.prefetchOne(ctx, installed, update)
				resting[installed] = time.Now().Add(pause)
			}
		}
		for _, until := range resting {
			round.Within(time.Until(until))
		}
	}, d.cfg.InstalledChanges)
}

func (d *Deltas) prefetchOne(ctx context.Context, installed pkgbase.Package, update api.Content) (pause time.Duration) {
	if _, ok := d.find(ctx, pkgbase.Name{Package: installed}); ok {
		return prefetchRepeat
	}
	log := d.log.With("package", installed.Name, "version", installed.Version)
	file, err := d.fetchDropped(ctx, installed, update)
	if err == nil {
		log.Info("earlier version fetched", "bytes", file.Size)
		return prefetchRepeat
	}
	log.Info("earlier version not fetched", telemetry.KeyError, err)
	if errors.Is(err, archives.ErrMissing) {
		return prefetchRepeat
	}
	return prefetchRetry
}

// pendingUpdates returns the updates to which this node would make deltas, by the installed version.
func (d *Deltas) pendingUpdates() map[pkgbase.Package]api.Content {
	if !d.usesArchives() {
		return nil
	}
	pending := map[*state.Patch]api.PackageUpdate{}
	d.cfg.Replica.State().EachScan(func(_ string, _ *api.Inventory, patches []*state.Patch) {
		for _, p := range patches {
			if p.Size >= deltaproto.LeastSize && p.URL != "" && !p.Held {
				pending[p] = p.PackageUpdate
			}
		}
	})
	if len(pending) == 0 {
		return nil
	}
	earlier := d.earlierVersions()
	updates := map[pkgbase.Package]api.Content{}
	for _, u := range pending {
		file := api.Content{SHA256: u.SHA256, Size: u.Size, Origins: []string{u.URL}}
		if !d.cfg.Mirror.Responsible(file) || d.cfg.Mirror.CheckURLs(file.Origins) != nil {
			continue
		}
		for _, installed := range earlier(api.PatchPackage{Name: u.Name, Version: u.Candidate, Arch: u.Arch, Content: file}) {
			updates[installed] = file
		}
	}
	return updates
}

// supply is what decides whether this node finds a version. The outcome NoBase counts only until that changes.
type supply struct {
	settings           string
	inMirror, inFolder bool
}

func (d *Deltas) supplySettings() string {
	s := d.cfg.Replica.Settings()
	return s.Get(api.SettingMirrorArchives) + "\n" + s.Get(api.SettingMirrorOrigins)
}

// supplies returns a function that has the supply of each version, as of this call.
func (d *Deltas) supplies() func(pkgbase.Package) supply {
	settings := d.supplySettings()
	inFolder, _ := d.folder.Packages() // fetchDropped logs the error
	inMirror := map[pkgbase.Package]bool{}
	for _, p := range d.packages() {
		inMirror[p] = true
	}
	return func(p pkgbase.Package) supply { return supply{settings, inMirror[p], inFolder[p] != ""} }
}

// forgetMissingBasesLocked drops the outcomes NoBase that another attempt may improve.
func (d *Deltas) forgetMissingBasesLocked() {
	current := sync.OnceValue(d.supplies)
	maps.DeleteFunc(d.ahead.pairs, func(p pair, o outcome) bool {
		return o.Outcome == deltaproto.NoBase && o.supply != current()(p.base)
	})
}
