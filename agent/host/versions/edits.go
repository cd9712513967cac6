package versions

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/payload/archive"
)

// dirEdited has the files that were edited or added in the directories of removed versions. Each removal that has found
// some makes a directory there, named NUMBER-VERSION. That keeps its FileRecord until ReportEdits has named it.
const dirEdited = "edited"

// Limits of an artifact's dirEdited. The newest directory is kept whatever its size, because its files took the same
// space before.
const (
	maxEdited      = 20        // directories
	maxEditedBytes = 256 << 20 // in all but the newest
)

// editable lists the types whose directories people work in. The others hold only the agent's own files.
var editable = []api.InstallType{api.InstallFile, api.InstallArchive, api.InstallExec}

// removeVersion removes the directory of a version, and moves what was edited or added there to dirEdited. It copies
// nothing, so it needs no space. After a crash it can be repeated.
func (s *Store) removeVersion(name, folder string) error {
	dir := s.Path(name, dirVersions, folder)
	r, err := s.Record(name, folder)
	if err != nil || !slices.Contains(editable, r.Install.Kind()) { // without a record, it is what a crash has left
		return os.RemoveAll(dir)
	}
	if err := removePublished(dir, r); err != nil {
		return err
	}
	left, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(left, func(e fs.DirEntry) bool { return e.Name() != FileRecord && e.Name() != FileList }) {
		return os.RemoveAll(dir)
	}
	if err := durable.MkdirAll(s.Path(name, dirEdited), 0o700); err != nil { // an edited file may have a secret
		return err
	}
	kept, err := s.edited(name)
	if err != nil {
		return err
	}
	number := 1
	if len(kept) > 0 {
		number = numberOf(kept[0]) + 1
	}
	return durable.Rename(dir, s.Path(name, dirEdited, fmt.Sprintf("%d-%s", number, r.Version)))
}

// removePublished removes from a version's directory what is as it was published. Without a list, all files stay.
func removePublished(dir string, r *Record) error {
	list, err := openList(dir, r)
	if errors.Is(err, archive.ErrChanged) {
		return nil
	}
	if err != nil {
		return err
	}
	unchanged, err := archive.Unchanged(dir, list)
	_ = list.Close()
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(dir) // a service may have put links there
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	for _, file := range unchanged {
		if err := root.Remove(filepath.FromSlash(file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	removeEmptyDirs(root, ".")
	return nil
}

// removeEmptyDirs removes the directories below dir that hold no file. One that cannot be read or removed stays.
func removeEmptyDirs(root *os.Root, dir string) {
	entries, _ := fs.ReadDir(root.FS(), dir)
	for _, e := range entries {
		if sub := path.Join(dir, e.Name()); e.IsDir() {
			removeEmptyDirs(root, sub)
			_ = root.Remove(filepath.FromSlash(sub))
		}
	}
}

// numberOf returns the number of a directory in dirEdited, or 0 if somebody else has named it.
func numberOf(folder string) int {
	text, _, _ := strings.Cut(folder, "-")
	number, _ := strconv.Atoi(text)
	return number
}

// edited returns the store's directories in dirEdited, the newest first.
func (s *Store) edited(name string) (folders []string, err error) {
	entries, err := os.ReadDir(s.Path(name, dirEdited))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if e.IsDir() && numberOf(e.Name()) > 0 {
			folders = append(folders, e.Name())
		}
	}
	slices.SortFunc(folders, func(a, b string) int { return numberOf(b) - numberOf(a) })
	return folders, err
}

// ReportEdits says where edited files have been moved since the last call, and deletes the earlier ones that exceed the
// limits. It says that too.
func (s *Store) ReportEdits(name string) (notes []string, err error) {
	folders, err := s.edited(name)
	if err != nil {
		return nil, err
	}
	count, left := 0, int64(maxEditedBytes)
	for _, folder := range folders {
		dir := s.Path(name, dirEdited, folder)
		if os.Remove(filepath.Join(dir, FileRecord)) == nil {
			_ = os.Remove(filepath.Join(dir, FileList)) // a single file has none
			notes = append(notes, "files that were edited or added on the machine are kept in "+dir)
			count++
			continue
		}
		var size int64
		if count > 0 {
			if size, err = sizeOf(dir); err != nil {
				return notes, err
			}
		}
		if count < maxEdited && size <= left {
			count, left = count+1, left-size
			continue
		}
		if err := os.RemoveAll(dir); err != nil {
			return notes, err
		}
		notes = append(notes, "earlier edited files are deleted to make room: "+dir)
	}
	return notes, nil
}
