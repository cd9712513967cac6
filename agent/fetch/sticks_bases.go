package fetch

import (
	"context"
	"io"
	"net/http"
	"path"
	"slices"
	"sync"
	"time"

	"redflag/agent/fetch/imported"
	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/containers/registry"
	"redflag/internal/deltas/pkgbase"
	"redflag/p2p/contentstore"
)

// A stick can take weeks to reach its site, and a later version may be due by then. Its files are then closer to that
// version than what the machines have, so they serve as the bases of deltas.

// pathBases is the route at which a machine tells neighbours which of its imported files can be bases of deltas.
const pathBases = local.PathImports + "/bases"

// knownBases caches a list of the imported files that can be bases of deltas, for importersLife or until the next import.
type knownBases struct {
	mu      sync.Mutex
	list    []imported.Base
	at      time.Time
	imports int64
}

// get returns the cached list. It calls read for a new one if the list is old, or if the number of imports has changed.
func (k *knownBases) get(imports int64, read func() []imported.Base) []imported.Base {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.imports != imports || time.Since(k.at) > importersLife {
		k.list = read()
		k.at = time.Now()
		k.imports = imports
	}
	return k.list
}

// ownBases returns the files that this machine has imported and that can be bases of deltas.
func (s *sticks) ownBases() []imported.Base {
	return s.own.get(s.imports.Load(), s.imported.Bases)
}

// siteBases returns the imported files of the whole site that can be bases of deltas. What neighbours say is not verified here.
func (s *sticks) siteBases(ctx context.Context) []imported.Base {
	if s.imported.Empty() && len(s.importers.list()) == 0 {
		return nil
	}
	return s.site.get(s.imports.Load(), func() []imported.Base {
		all := slices.Clone(s.ownBases())
		for _, id := range s.importers.list() {
			var theirs []imported.Base
			addr := s.neighbours.addrs(ctx)[id]
			if addr != "" && !s.neighbours.isSkipped(addr) && s.neighbours.ask(ctx, addr, http.MethodGet, pathBases, nil, &theirs) == nil {
				all = append(all, theirs...)
			}
		}
		return all
	})
}

// anyInSite reports whether a machine of the site has imported files.
func (s *sticks) anyInSite(ctx context.Context) bool {
	if !s.imported.Empty() {
		return true
	}
	s.askForImports(ctx)
	return len(s.importers.list()) > 0
}

// bestBase chooses the base for a delta to the file c. It prefers a file from an imported USB stick if that file is likely to be
// more similar to c. Otherwise it returns own, which is the machine's own earlier version and may be nil.
func (s *sticks) bestBase(ctx context.Context, c api.Content, own *base) *base {
	b := importedPackage(s.siteBases(ctx), c, own)
	if c.Restricted() {
		b = s.importedLayer(s.siteBases(ctx), c, own)
	}
	if b == nil || b.file.Validate() != nil || !s.hasAndFits(ctx, b.file) {
		return own
	}
	return b
}

// importedPackage returns the newest version of the package c among the imported files, as the base for a delta. It returns nil
// if there is none that is newer than the installed version.
func importedPackage(bases []imported.Base, c api.Content, own *base) (best *base) {
	for _, b := range bases {
		p := b.Package
		fits := isFileOf(c, p)
		if own != nil && own.installed != nil {
			otherSoname := !fits && isFileOf(c, own.installed.Package)
			fits = !otherSoname && own.installed.Family() == p.Family() && own.installed.Older(p)
		}
		if fits && b.File.SHA256 != c.SHA256 && (best == nil || best.archive.Older(p)) {
			best = &base{file: api.Content{SHA256: b.File.SHA256, Size: b.File.Size}, onStick: true, archive: &p}
		}
	}
	return best
}

// isFileOf reports whether the file name of c is that of a version of the package p.
func isFileOf(c api.Content, p pkgbase.Package) bool {
	pattern := p.Name + "_*_" + p.Arch + ".deb"
	if p.RPM {
		pattern = p.Name + "-[0-9]*." + p.Arch + ".rpm"
	}
	matches, _ := path.Match(pattern, contentstore.ItemOf(c).Name) // a malformed pattern matches nothing
	return matches
}

// importedLayer looks among the images imported from USB sticks for a base for a delta to the layer c. It returns the layer that
// c most likely replaces, or nil. Imported images that this machine has already pulled are skipped, as long as the cache still
// has the machine's own base, own.file.
func (s *sticks) importedLayer(bases []imported.Base, c api.Content, own *base) *base {
	object, ok := api.ImageOrigin(c.Origins[0])
	if !ok || own == nil {
		return nil
	}
	same := func(a, b api.Content) bool { return a.SHA256 == b.SHA256 }
	var images [][]api.Content
	for _, b := range bases {
		pulled := slices.ContainsFunc(own.images, func(image []api.Content) bool { return slices.EqualFunc(image, b.Layers, same) })
		if !pulled || !s.cache.has(own.file) {
			images = append(images, b.Layers)
		}
	}
	for _, image := range own.images {
		i := slices.IndexFunc(image, func(layer api.Content) bool { return same(layer, c) })
		if i < 0 {
			continue
		}
		if found := registry.BasesOf(image, i, nil, images); len(found) > 0 {
			object.Reference = "sha256:" + found[0].SHA256 // the node refuses a layer of another repository
			return &base{file: registry.Part{Object: object, Size: found[0].Size}.Content(), onStick: true}
		}
	}
	return nil
}

// cacheImportedBase copies the base of a delta from the site's imported files into the cache. If the base is a package, the
// function returns the name by which nodes know that package.
func (s *sticks) cacheImportedBase(ctx context.Context, b *base) (name *pkgbase.Name, err error) {
	if !s.cache.has(b.file) && !s.copyFile(ctx, b.file, func(r io.Reader) error { return s.cache.add(ctx, b.file, r) }) {
		return nil, ErrBaseChanged
	}
	if b.archive != nil {
		name = &pkgbase.Name{Package: *b.archive}
		err = s.cache.store.Section(b.file.SHA256, func(file *io.SectionReader) (err error) {
			name.List, err = pkgbase.ListOf(ctx, file)
			return err
		})
	}
	return name, err
}
