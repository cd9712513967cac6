package versions

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"redflag/api"
	"redflag/internal/wire/footprint"
	"redflag/payload/archive"
)

// FileList is the list of the unpacked files in a version's directory. It cannot be a payload's
// name: those never start with a dot.
const FileList = ".redflag.files"

// Permissions of a payload that is a single file.
const (
	modeProgram = 0o755 // services of the machine run it
	ModePrivate = 0o600 // only an installer reads it, and it may contain secrets
)

// Mode returns the permissions of a payload that is a single file.
func (r *Record) Mode() fs.FileMode {
	switch r.Install.Kind() {
	case api.InstallDeb, api.InstallModule, api.InstallPatches, api.InstallRAUC, api.InstallSWUpdate:
		return ModePrivate
	default:
		return modeProgram
	}
}

// Intact returns archive.ErrChanged unless the files of a version, current or kept, are
// the signed ones.
func (s *Store) Intact(r *Record) error {
	dir := s.Files(r)
	list, err := openList(dir, r)
	if err != nil {
		return err
	}
	defer list.Close()
	return archive.Check(dir, list)
}

// openList returns the list of the signed files in a version's directory, or archive.ErrChanged if it is gone.
func openList(dir string, r *Record) (io.ReadCloser, error) {
	list, err := os.Open(filepath.Join(dir, FileList))
	switch {
	case err == nil:
		return list, nil
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	case r.Unpacked():
		return nil, fmt.Errorf("%w: there is no list of them", archive.ErrChanged)
	}
	want := archive.Entry{Path: r.FileName, Mode: r.Mode(), SHA256: r.SHA256}
	if info, err := os.Lstat(filepath.Join(dir, r.FileName)); err == nil && want.Mode == ModePrivate {
		want.Mode = info.Mode().Perm() &^ 0o022 // a stored file may be readable by others, which does no harm here
	}
	line, err := json.Marshal(want)
	return io.NopCloser(bytes.NewReader(line)), err
}

// Unpacked reports whether the payload is an archive that was unpacked.
func (r *Record) Unpacked() bool { return footprint.IsUnpacked(r.Install) }
