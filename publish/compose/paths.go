package compose

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"redflag/api"
)

// use is a file or directory that a service uses.
type use struct {
	path     string
	required bool // otherwise the service starts without it
	readOnly bool
}

func usesOf(p *types.Project, s *types.ServiceConfig) (uses []use) {
	for _, v := range s.Volumes {
		if v.Type == types.VolumeTypeBind {
			uses = append(uses, use{path: v.Source, readOnly: v.ReadOnly})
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

// checkWithin refuses relative paths that lead out of the project. The paths of p are as they were
// written.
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
		if _, err := os.Stat(u.path); err == nil {
			paths = append(paths, u.path)
			continue
		}
		// The engine would mount an empty directory instead, which is right for data only.
		theirs, err := os.Stat(l.named(u.path))
		if u.required || err == nil && (u.readOnly || !theirs.IsDir()) {
			return nil, api.Errorf(api.CodeInvalid, "service %s needs %s, which is not published", s.Name, rel).WithHint("publish a directory that has it")
		}
	}
	return paths, nil
}

// writable returns the published paths that services can write to: they may have data.
func writable(l *loader, p *types.Project) (paths []string) {
	for _, s := range p.AllServices() {
		for _, v := range s.Volumes {
			if rel, ok := l.published(v.Source); ok && v.Type == types.VolumeTypeBind && !v.ReadOnly {
				paths = append(paths, rel)
			}
		}
	}
	return paths
}
