package fetch

import (
	"context"
	"io"
	"net/http"
	"path"
	"slices"
	"sync"
	"time"

	"redflag/agent/imported"
	"redflag/agent/local"
	"redflag/api"
	"redflag/internal/deltas/pkgbase"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/registry"
	"redflag/p2p/contentstore"
)

// A stick can take weeks to reach its site, and a later version may be due by then. Its files are then closer to that
// version than what the machines have, so they serve as the bases of deltas.

// pathBases is the route at which a machine tells neighbours its imported.Store.Bases.
const pathBases = local.PathImports + "/bases"

// knownBases remembers a list of bases for importersLife, or until the next import.
type knownBases struct {
	mu      sync.Mutex
	list    []imported.Base
	at      time.Time
	imports int64
}

func (k *knownBases) get(imports int64, read func() []imported.Base) []imported.Base {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.imports != imports || time.Since(k.at) > importersLife {
		k.list = read()
		k.at, k.imports = time.Now(), imports
	}
	return k.list
}

func (m *Mirror) ownBases() []imported.Base {
	return m.importers.own.get(m.importers.count.Load(), m.imported.Bases)
}

// siteBases returns the bases of this machine and, as claims, those of its neighbours.
func (m *Mirror) siteBases(ctx context.Context) []imported.Base {
	if m.imported.Empty() && len(m.importers.list()) == 0 {
		return nil
	}
	return m.importers.site.get(m.importers.count.Load(), func() []imported.Base {
		all := slices.Clone(m.ownBases())
		for _, id := range m.importers.list() {
			var theirs []imported.Base
			addr := m.cfg.Swarm.Neighbours(ctx)[id]
			if addr != "" && !m.paused(addr) && m.askNeighbour(ctx, addr, http.MethodGet, pathBases, nil, &theirs) == nil {
				all = append(all, theirs...)
			}
		}
		return all
	})
}

// HasImports reports whether a machine of the site has imported files.
func (m *Mirror) HasImports(ctx context.Context) bool {
	if !m.imported.Empty() {
		return true
	}
	m.askForImports(ctx)
	return len(m.importers.list()) > 0
}

// bestBase returns a base for content among the site's imported files if one is likely to be better than own, and
// otherwise own, which may be nil.
func (m *Mirror) bestBase(ctx context.Context, c api.Content, own *base) *base {
	b := importedPackage(m.siteBases(ctx), c, own)
	if c.Restricted() {
		b = m.importedLayer(m.siteBases(ctx), c, own)
	}
	if b == nil || b.file.Validate() != nil || !m.stickHas(ctx, b.file) {
		return own
	}
	return b
}

// importedPackage returns the newest imported version of a package, if that is newer than the installed one.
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

// isFileOf reports whether content has the usual file name of a version of a package.
func isFileOf(c api.Content, p pkgbase.Package) bool {
	pattern := p.Name + "_*_" + p.Arch + ".deb"
	if p.RPM {
		pattern = p.Name + "-[0-9]*." + p.Arch + ".rpm"
	}
	matches, _ := path.Match(pattern, contentstore.ItemOf(c).Name) // a malformed pattern matches nothing
	return matches
}

// importedLayer returns the layer that content most likely replaces, among the imported images. One that the machine
// knows counts only if it has no other base.
func (m *Mirror) importedLayer(bases []imported.Base, c api.Content, own *base) *base {
	object, ok := api.ImageOrigin(c.Origins[0])
	if !ok || own == nil {
		return nil
	}
	same := func(a, b api.Content) bool { return a.SHA256 == b.SHA256 }
	var images [][]api.Content
	for _, b := range bases {
		pulled := slices.ContainsFunc(own.images, func(image []api.Content) bool { return slices.EqualFunc(image, b.Layers, same) })
		if !pulled || !m.Has(own.file) {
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

// takeBase copies a base from the site's imported files into the store. For a package it returns the name by which nodes know it.
func (m *Mirror) takeBase(ctx context.Context, b *base) (name *pkgbase.Name, err error) {
	if !m.Has(b.file) && !m.FromStick(ctx, b.file, func(r io.Reader) error { return m.Add(ctx, b.file, r) }) {
		return nil, ErrBaseChanged
	}
	if b.archive != nil {
		name = &pkgbase.Name{Package: *b.archive}
		err = m.store.Section(b.file.SHA256, func(file *io.SectionReader) (err error) {
			name.List, err = pkgbase.ListOf(ctx, file)
			return err
		})
	}
	return name, err
}

// withFileAsBase calls use with a file of the store or, if name is not nil, with the files of that package.
func (m *Mirror) withFileAsBase(ctx context.Context, file *io.SectionReader, name *pkgbase.Name, use func(rebuild.Base) error) error {
	if name == nil {
		return use(rebuild.File(file))
	}
	archive, err := pkgbase.Unpack(ctx, file, m.baseScratch())
	if err != nil {
		return err
	}
	defer archive.Close() //nolint:errcheck // the next start removes its file
	return use(rebuild.Unpacked(func(add func(*io.SectionReader) error) error { return archive.Each(name, add) }))
}

// baseScratch returns the path of the file into which a package is unpacked as a base.
func (m *Mirror) baseScratch() string { return m.scratch() + ".base" }
