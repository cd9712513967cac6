package compat

import (
	"archive/tar"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ulikunitz/xz"
)

// Unpack extracts the data that users of a released version had stored into dir: the data directories of
// three nodes and two agents, keys, credentials, tokens, a snapshot and a bundle, and in dump/ what
// the CLI of that version listed.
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
	switch h.Typeflag {
	case tar.TypeDir:
		return os.MkdirAll(path, 0o700)
	case tar.TypeSymlink:
		return os.Symlink(h.Linkname, path)
	case tar.TypeReg:
		f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, h.FileInfo().Mode().Perm())
		if err != nil {
			return err
		}
		_, err = io.Copy(f, in)
		// Nodes and agents delete some files by their age, which must not depend on the day of the test.
		return errors.Join(err, f.Close(), os.Chtimes(path, h.ModTime, h.ModTime))
	}
	return nil
}

// Pack is the inverse of Unpack.
func Pack(archive, dir string) error {
	f, err := os.Create(archive)
	if err != nil {
		return err
	}
	packed, err := xz.NewWriter(f)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	out := tar.NewWriter(packed)
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		info, err := d.Info()
		if err != nil || info.Mode()&(fs.ModeSocket|fs.ModeNamedPipe) != 0 {
			return err
		}
		link := ""
		if d.Type() == fs.ModeSymlink {
			if link, err = os.Readlink(path); err != nil {
				return err
			}
		}
		h, err := tar.FileInfoHeader(info, link)
		if err != nil {
			return err
		}
		if h.Name, err = filepath.Rel(dir, path); err != nil {
			return err
		}
		h.Uid, h.Gid, h.Uname, h.Gname = 0, 0, "", ""
		if err := out.WriteHeader(h); err != nil || !info.Mode().IsRegular() {
			return err
		}
		in, err := os.Open(path) //nolint:gosec // a directory of the test
		if err != nil {
			return err
		}
		defer in.Close()
		_, err = io.Copy(out, in)
		return err
	})
	return errors.Join(err, out.Close(), packed.Close(), f.Close())
}
