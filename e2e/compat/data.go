package compat

import (
	"archive/tar"
	"bytes"
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/ulikunitz/xz"
)

// The archives in the directory of a release.
const (
	// Stopped has what users of the release had stored when they stopped it cleanly: the data directories of three nodes and
	// two agents, keys, credentials, tokens, a snapshot, a backup and a bundle, and in dump/ what the release's CLI listed.
	Stopped = "data.tar.xz"
	// Killed has the files that had changed when the release was killed, after it had run killed.txt on that data.
	Killed = "killed.tar.xz"
)

// Passphrase protects the signing keys and the backup in the archives.
const Passphrase = "only-to-try-it"

// An entry of an archive can have these PAX records.
const (
	paxSize    = "REDFLAG.size"    // the size of a file whose last bytes are zeros, and are left out
	paxRemoved = "REDFLAG.removed" // the earlier archive has this file, but it no longer exists
)

// File returns the path of a file in the directory of a release, for tests in the packages of e2e.
func File(version, name string) string {
	return filepath.Join("..", "compat", "versions", version, name)
}

// Unpack extracts an archive into dir. Killed belongs into a directory that has the files of Stopped.
func Unpack(archive, dir string) error {
	f, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer f.Close()
	unpacked, err := xz.NewReader(f)
	if err != nil {
		return err
	}
	for in := tar.NewReader(unpacked); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = unpackEntry(in, h, filepath.Join(dir, filepath.Clean("/"+h.Name)))
		}
		if err != nil {
			return err
		}
	}
}

func unpackEntry(in io.Reader, h *tar.Header, path string) error {
	if h.Typeflag == tar.TypeDir {
		return os.MkdirAll(path, 0o700)
	}
	if err := os.RemoveAll(path); err != nil || h.PAXRecords[paxRemoved] != "" {
		return err
	}
	if h.Typeflag == tar.TypeSymlink {
		return os.Symlink(h.Linkname, path)
	}
	size, err := strconv.ParseInt(cmp.Or(h.PAXRecords[paxSize], "0"), 10, 64)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, h.FileInfo().Mode().Perm())
	if err != nil {
		return err
	}
	_, err = io.Copy(f, in)
	// Nodes and agents delete some files by their age, which must not depend on the day of the test.
	return errors.Join(err, f.Truncate(max(size, h.Size)), f.Close(), os.Chtimes(path, h.ModTime, h.ModTime))
}

// Pack writes an archive with which Unpack turns the directory earlier into dir. earlier may be empty.
func Pack(archive, earlier, dir string) error {
	f, err := os.Create(archive)
	if err != nil {
		return err
	}
	packed, err := xz.NewWriter(f)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	out := tar.NewWriter(packed)
	errRemoved := fs.WalkDir(os.DirFS(earlier), ".", func(name string, _ fs.DirEntry, err error) error {
		if _, gone := os.Lstat(filepath.Join(dir, name)); err != nil || gone == nil {
			return err
		}
		return out.WriteHeader(&tar.Header{Name: name, PAXRecords: map[string]string{paxRemoved: "true"}})
	})
	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." || d.Type()&(fs.ModeSocket|fs.ModeNamedPipe) != 0 {
			return err
		}
		return packEntry(out, name, earlier, dir)
	})
	return errors.Join(errRemoved, err, out.Close(), packed.Close(), f.Close())
}

// packEntry leaves a file out if the directory earlier has it with the same content and time.
func packEntry(out *tar.Writer, name, earlier, dir string) error {
	h, content, err := readEntry(dir, name)
	if err != nil {
		return err
	}
	if old, was, err := readEntry(earlier, name); err == nil && h.Typeflag == tar.TypeReg && old.ModTime.Equal(h.ModTime) && bytes.Equal(was, content) {
		return nil
	}
	if short := bytes.TrimRight(content, "\x00"); len(short) < len(content) { // a Raft log is allocated in advance
		h.PAXRecords = map[string]string{paxSize: strconv.Itoa(len(content))}
		content, h.Size = short, int64(len(short))
	}
	if err := out.WriteHeader(h); err != nil {
		return err
	}
	_, err = out.Write(content)
	return err
}

// readEntry returns the header of a file, a directory or a link, and the content of a file.
func readEntry(dir, name string) (h *tar.Header, content []byte, err error) {
	path, link := filepath.Join(dir, name), ""
	info, err := os.Lstat(path)
	switch {
	case err != nil:
	case info.Mode().IsRegular():
		content, err = os.ReadFile(path)
	case !info.IsDir():
		link, err = os.Readlink(path)
	}
	if err != nil {
		return nil, nil, err
	}
	if h, err = tar.FileInfoHeader(info, link); err != nil {
		return nil, nil, err
	}
	h.Name, h.Uid, h.Gid, h.Uname, h.Gname = name, 0, 0, "", ""
	return h, content, nil
}

// OpenedAt returns the time at which tests open the data in dir: an hour after the release listed it.
func OpenedAt(dir string) (time.Time, error) {
	listing, err := os.Stat(filepath.Join(dir, "dump", "agent-kiosk-1.json"))
	if err != nil {
		return time.Time{}, err
	}
	return listing.ModTime().Add(time.Hour), nil
}
