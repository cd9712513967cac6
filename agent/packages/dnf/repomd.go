package dnf

import (
	"io"
	"os"
	"path/filepath"

	"redflag/agent/packages/rpm"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/distro/sources/repomd"
)

func readIndex(dir string) ([]repomd.File, error) {
	b, err := durable.ReadFile(filepath.Join(dir, repomd.IndexName), repomd.MaxIndex)
	if err != nil {
		return nil, err
	}
	index, err := repomd.ParseIndex(b)
	if err != nil {
		return nil, err
	}
	return index.Files, nil
}

// refresh returns the files that dnf needs of a new index, which is in the directory staging.
// These are the files of the kinds that it has in its cache: that depends on its version and
// its configuration.
func refresh(staging, cached string, origins []string) ([]File, error) {
	now, err := readIndex(staging)
	if err != nil {
		return nil, err
	}
	old, err := readIndex(cached)
	if err != nil {
		return nil, err
	}
	used := map[string]bool{}
	for _, r := range old {
		if _, err := os.Stat(filepath.Join(cached, r.Name())); err == nil {
			used[r.Kind] = true
		}
	}
	var files []File
	for _, r := range now {
		if !used[r.Kind] {
			continue
		}
		f := File{
			Path:    filepath.Join(staging, r.Name()),
			Content: api.Content{SHA256: r.SHA256, Size: r.Size},
		}
		for _, origin := range origins {
			address, ok := repomd.ParseAddress(origin)
			if !ok {
				continue
			}
			if len(f.Origins) == 0 {
				f.public = !address.HasSecret()
			}
			f.Origins = append(f.Origins, address.Root()+r.Path)
		}
		files = append(files, f)
	}
	return files, nil
}

// reuse copies a file that has not changed from dnf's cache.
func reuse(f File, cached string) bool {
	from, err := os.Open(filepath.Join(cached, filepath.Base(f.Path)))
	if err != nil {
		return false
	}
	defer from.Close()
	to, err := os.OpenFile(f.Path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o644)
	if err != nil {
		return false
	}
	defer to.Close()
	if _, err := io.Copy(to, io.LimitReader(from, f.Size+1)); err != nil {
		return false
	}
	return to.Close() == nil && rpm.Verify(f.Path, f.SHA256) == nil
}
