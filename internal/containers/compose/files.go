package compose

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"redflag/api"
)

// entry is a file, directory or link that is published.
type entry struct {
	path string // within the project
	mode fs.FileMode
	sum  string // hash of the content, or of a link's target plus a newline
}

// ignored lists the directories that are never published.
var ignored = []string{".git", ".svn", ".hg"}

// publishFiles copies a project to root: one file of the directory source, or the whole directory if file is
// empty. The copies get permissions that machines can keep; the returned entries have the original ones.
func publishFiles(source, file, root string) (entries []entry, err error) {
	if err := os.Mkdir(root, 0o755); err != nil {
		return nil, err
	}
	if source, err = filepath.EvalSymlinks(filepath.Join(source, file)); err != nil {
		return nil, err
	}
	if file != "" {
		e, err := publishFile(source, filepath.Join(root, file), file)
		return []entry{e}, err
	}
	err = filepath.WalkDir(source, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return unreadable(path, err)
		}
		rel, err := filepath.Rel(source, path)
		if err != nil || rel == "." {
			return err
		}
		if strings.ContainsAny(rel, "\n\\") {
			return api.Errorf(api.CodeInvalid, "%q cannot be published", rel).WithHint("rename it")
		}
		switch {
		case d.IsDir() && slices.Contains(ignored, d.Name()), path == filepath.Dir(root): // TMPDIR may be in the project
			return fs.SkipDir
		case d.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0:
			return nil // a socket of a running service
		}
		e, err := publishFile(path, filepath.Join(root, rel), filepath.ToSlash(rel))
		entries = append(entries, e)
		return err
	})
	return entries, err
}

func publishFile(from, to, rel string) (entry, error) {
	info, err := os.Lstat(from)
	if err != nil {
		return entry{}, unreadable(from, err)
	}
	e := entry{path: rel, mode: info.Mode()}
	switch {
	case info.IsDir():
		return e, os.Mkdir(to, info.Mode().Perm()|0o700)
	case info.Mode()&fs.ModeSymlink != 0:
		target, err := os.Readlink(from)
		if err != nil {
			return e, unreadable(from, err)
		}
		if !filepath.IsAbs(target) && !filepath.IsLocal(filepath.Join(filepath.Dir(rel), target)) {
			return e, api.Errorf(api.CodeInvalid, "%s is a link to %s, which is not published", rel, target).WithHint("replace the link with a copy")
		}
		e.sum = hashOf(target + "\n")
		return e, os.Symlink(target, to)
	}
	in, err := os.Open(from)
	if err != nil {
		return e, unreadable(from, err)
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, info.Mode().Perm()|0o600)
	if err != nil {
		return e, err
	}
	sum := sha256.New()
	_, err = io.Copy(io.MultiWriter(out, sum), in)
	e.sum = hex.EncodeToString(sum.Sum(nil))
	return e, errors.Join(err, out.Close())
}

func hashOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

func unreadable(path string, err error) error {
	return api.Errorf(api.CodeInvalid, "%s cannot be published: %v", path, err).
		WithHint("publish a directory without the files that services have written on this machine")
}

// manifest returns what the scripts compare and create on a machine. A line of files has the
// SHA-256, the kind, the permissions and the path. A line of dirs has the permissions and the path
// of a directory. The kinds are:
//
//	d  within data, the paths that services can write to
//	f  within used, the paths that services read, or among config, the files that Compose reads
//	u  any other file; it stays data on a machine where an earlier version had it as data
func manifest(entries []entry, used, data, config []string) (files, dirs string) {
	within := func(paths []string, path string) bool {
		return slices.ContainsFunc(paths, func(dir string) bool { return dir == "." || path == dir || strings.HasPrefix(path, dir+"/") })
	}
	var f, d strings.Builder
	for _, e := range entries {
		if e.mode.IsDir() {
			fmt.Fprintf(&d, "%04o %s\n", e.mode.Perm(), e.path)
			continue
		}
		kind := "u"
		switch isConfig := slices.Contains(config, e.path); {
		case within(data, e.path) && !isConfig:
			kind = "d"
		case within(used, e.path) || isConfig:
			kind = "f"
		}
		fmt.Fprintf(&f, "%s %s %04o %s\n", e.sum, kind, e.mode.Perm(), e.path)
	}
	return f.String(), d.String()
}
