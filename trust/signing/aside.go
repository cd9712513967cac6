package signing

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"redflag/internal/base/durable"
)

// SetAside moves a key to the directory recovery, with copies of the metadata, so that the
// directory can be used like the repository itself. It returns the path. Repeating it has no
// effect.
func (r *Repository) SetAside(name string) (string, error) {
	dir := filepath.Join(r.dir, "recovery")
	if err := os.MkdirAll(filepath.Join(dir, "keys"), 0o700); err != nil {
		return dir, err
	}
	for path, data := range map[string][]byte{firstPath(dir): r.first, rootPath(dir): r.root, targetsPath(dir): r.targets} {
		if err := durable.WriteFile(path, data, 0o644); err != nil {
			return dir, err
		}
	}
	for _, ext := range []string{publicExt, plainExt, sealedExt} {
		err := durable.Rename(r.ring.path(name, ext), filepath.Join(dir, "keys", name+ext))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return dir, err
		}
	}
	return dir, nil
}
