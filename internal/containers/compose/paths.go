package compose

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"redflag/api"
)

// use is a file or directory that a service uses.
type use struct {
	path     string
	required bool // otherwise the service starts without it
	readOnly bool
	writable bool // a volume that is not readOnly
}

func usesOf(p *types.Project, s *types.ServiceConfig) (uses []use) {
	for _, v := range s.Volumes {
		if v.Type == types.VolumeTypeBind {
			uses = append(uses, use{path: v.Source, readOnly: v.ReadOnly, writable: !v.ReadOnly})
		}
	}
	for _, f := range s.EnvFiles {
		uses = append(uses, use{path: f.Path, required: bool(f.Required)})
	}
	for _, f := range s.LabelFiles {
		uses = append(uses, use{path: f, required: true})
	}
	for _, r := range s.Secrets {
		uses = append(uses, use{path: p.Secrets[r.Source].File, required: true})
	}
	for _, r := range s.Configs {
		uses = append(uses, use{path: p.Configs[r.Source].File, required: true})
	}
	return uses
}

// checkWithin refuses relative paths that lead out of the project. The paths in p are not yet
// resolved.
func (l *loader) checkWithin(p *types.Project) error {
	for name, s := range p.AllServices() {
		for _, u := range usesOf(p, &s) {
			if _, ok := l.published(filepath.Join(p.WorkingDir, u.path)); !ok && !strings.HasPrefix(u.path, "/") {
				return api.Errorf(api.CodeInvalid, "service %s needs %s, which is not published", name, u.path).
					WithHint("move it into %s, or name its absolute path on the machines", l.source)
			}
		}
	}
	return nil
}

// publishedFor returns the published paths that a service uses. It returns an error if machines
// would lack one.
func (l *loader) publishedFor(p *types.Project, s *types.ServiceConfig) (paths []string, err error) {
	for _, u := range usesOf(p, s) {
		rel, ok := l.published(u.path)
		if !ok {
			continue // a file of the machine
		}
		if found := l.matching(rel); len(found) > 0 {
			for _, path := range found {
				paths = append(paths, filepath.Join(l.root, path))
			}
			continue
		}
		// The engine would mount an empty directory instead, which is correct only for data directories.
		theirs, err := os.Stat(l.named(u.path))
		if u.required || err == nil && (u.readOnly || !theirs.IsDir()) {
			return nil, api.Errorf(api.CodeInvalid, "service %s needs %s, which is not published", s.Name, rel).WithHint("publish a directory that has it")
		}
	}
	return paths, nil
}

// matching returns the published paths that match a path within the project. There can be several if the path
// depends on a label.
func (l *loader) matching(rel string) []string {
	if _, err := os.Stat(filepath.Join(l.root, rel)); err == nil {
		return []string{filepath.ToSlash(rel)}
	}
	found, _ := fs.Glob(os.DirFS(l.root), filepath.ToSlash(rel)) // a malformed pattern matches nothing
	return found
}

// usedPaths returns the paths within the project that services use, and the paths that services can write
// to, which may therefore hold data.
func (l *loader) usedPaths(p *types.Project) (used, writable []string) {
	for _, s := range p.AllServices() {
		for _, u := range usesOf(p, &s) {
			rel, ok := l.published(u.path)
			if !ok {
				continue
			}
			paths := append(l.matching(rel), filepath.ToSlash(rel))
			used = append(used, paths...)
			if u.writable {
				writable = append(writable, paths...)
			}
		}
	}
	slices.Sort(writable)
	return used, slices.Compact(writable)
}
