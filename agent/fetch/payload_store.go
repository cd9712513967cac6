package fetch

import (
	"context"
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
	"sync"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/host/versions"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/deltas/rebuild"
	"redflag/payload/pack"
	"redflag/trust"
)

const (
	// DirContents is the directory of rebuilt payloads, below the agent's data directory.
	DirContents = "contents"
	// suffixPartial marks a file that is still being written. A crash leaves it behind.
	suffixPartial = ".half"
)

// payloadStore keeps the payloads on the disk for as long as they are needed, and reads them in their installed form, whatever
// form the swarm stores. Payloads that were rebuilt from a delta have a directory of their own, with their SHA-256 as file name.
// They stay there while no other copy exists, because the next delta may build on them. It is safe for concurrent use.
type payloadStore struct {
	versions *versions.Store
	swarm    Payloads
	journal  *journal.Journal // says which payloads the commands need
	log      hclog.Logger

	// mu is held while payloads are recorded in the journal, linked or removed, so that no clean-up removes a payload that a
	// command has just claimed. It guards no field.
	mu sync.Mutex

	rebuilding sync.Map // has the SHA-256 of each payload that this machine is getting as a delta
	keptCopies sync.Map // the reason that was last logged for each second copy that stays, by info hash
	edited     editedFiles
}

// path returns the file in which a rebuilt payload is stored.
func (s *payloadStore) path(sha256 string) string {
	return filepath.Join(filepath.Dir(s.versions.Dir), DirContents, sha256)
}

// open opens a downloaded payload. The caller verifies what it reads, and closes it.
func (s *payloadStore) open(r *versions.Record) (io.ReadCloser, error) {
	if r.Coding != nil && r.Coding.Method == api.CodingDelta {
		return os.Open(s.path(r.SHA256))
	}
	src, err := s.swarm.Open(r.InfoHash)
	if err != nil || r.Coding == nil {
		return src, err
	}
	z, err := pack.NewReader(src, r.Length)
	if err != nil {
		return nil, errors.Join(err, src.Close())
	}
	return &unpackedReader{z, src}, nil
}

// unpackedReader decompresses a payload, and closes both readers.
type unpackedReader struct {
	*pack.Reader
	src io.Closer
}

// Close implements io.Closer.
func (u *unpackedReader) Close() error { return errors.Join(u.Reader.Close(), u.src.Close()) }

// openInstalled verifies and opens the payload of a version that was installed as one file.
func (s *payloadStore) openInstalled(r *versions.Record) (*os.File, error) {
	f, err := os.Open(s.versions.Files(r, r.FileName))
	if err != nil {
		return nil, err
	}
	if err := trust.CopyVerified(io.Discard, f, r.Length, r.SHA256); err != nil {
		return nil, errors.Join(fmt.Errorf("verify the installed file: %w", err), f.Close())
	}
	return f, nil
}

// openBase verifies the payload of an installed version and opens it for random access. The caller must call done to close the
// file.
func (s *payloadStore) openBase(r *versions.Record) (f *os.File, done func(), err error) {
	if f, err = s.openInstalled(r); err == nil {
		return f, func() { _ = f.Close() }, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	// The version was unpacked, or is a package, so the payload itself is needed.
	src, err := s.open(r)
	if err != nil {
		return nil, nil, err
	}
	defer src.Close()
	path := s.path(r.SHA256) + ".base" + suffixPartial
	if err := s.write(path, func(w io.Writer) error { return trust.CopyVerified(w, src, r.Length, r.SHA256) }); err != nil {
		return nil, nil, err
	}
	if f, err = os.Open(path); err != nil {
		return nil, nil, err
	}
	return f, func() { _, _ = f.Close(), os.Remove(path) }, nil
}

// applyDelta applies a delta to an installed payload. The result is kept only if its hash is the signed one. dir is that
// of rebuild.ApplyFile.
func (s *payloadStore) applyDelta(ctx context.Context, base io.ReaderAt, patch io.Reader, how *api.Coding, dir string) error {
	path := s.path(how.SHA256)
	err := s.write(path+suffixPartial, func(w io.Writer) error {
		sum := sha256.New()
		from := io.NewSectionReader(base, 0, how.From.Length)
		if err := rebuild.ApplyFile(ctx, io.MultiWriter(w, sum), from, how.Length, patch, path+".flat"+suffixPartial, dir); err != nil {
			return err
		}
		if hex.EncodeToString(sum.Sum(nil)) != how.SHA256 {
			return api.Failf(api.ErrorVerify, "the rebuilt payload does not have the signed SHA-256")
		}
		return nil
	})
	if err != nil {
		return err
	}
	return durable.Rename(path+suffixPartial, path)
}

// write writes a file and syncs it to disk. After an error no file is left.
func (s *payloadStore) write(path string, fill func(io.Writer) error) error {
	dir := filepath.Dir(path)
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.Chmod(dir, 0o700)); err != nil {
		return fmt.Errorf("create payload directory: %w", err)
	}
	err := durable.WriteSynced(path, 0o600, fill)
	if err != nil {
		_ = os.Remove(path)
	}
	return err
}

// removeRebuilt deletes the rebuilt payload of a version, if there is one.
func (s *payloadStore) removeRebuilt(r *versions.Record) error {
	if err := os.Remove(s.path(r.SHA256)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// removeUnneeded cleans up the directory of rebuilt payloads. It removes partial files, payloads of versions that are no longer
// installed, and payloads that the version store also has as a file. Files whose hash is in inUse are always kept.
func (s *payloadStore) removeUnneeded(inUse []string) error {
	entries, err := os.ReadDir(s.path(""))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	needed, err := s.needed()
	if err != nil {
		return err
	}
	var errs []error
	for _, e := range entries {
		if hash, _, _ := strings.Cut(e.Name(), "."); !needed[e.Name()] && !slices.Contains(inUse, hash) {
			errs = append(errs, os.RemoveAll(s.path(e.Name())))
		}
	}
	return errors.Join(errs...)
}

// needed returns the hashes of the rebuilt payloads that must stay, because they are the only copy of an installed version's
// payload.
func (s *payloadStore) needed() (map[string]bool, error) {
	installed, err := s.versions.Installed()
	if err != nil {
		return nil, err
	}
	needed := map[string]bool{}
	for _, in := range installed {
		r, err := s.versions.Current(in.Name)
		if err != nil {
			return nil, err
		}
		st, err := os.Stat(s.versions.Files(r, r.FileName))
		if r.Coding != nil && r.Coding.Method == api.CodingDelta && (err != nil || st.Size() != r.Length) {
			needed[r.SHA256] = true
		}
	}
	return needed, nil
}

// has reports whether the downloaded payload of a version is still on the disk.
func (s *payloadStore) has(r *versions.Record) bool {
	file, err := s.open(r)
	return err == nil && file.Close() == nil
}

// copyTo writes the downloaded payload of a version to w. It returns an error unless the bytes are the signed ones.
func (s *payloadStore) copyTo(w io.Writer, r *versions.Record) error {
	src, err := s.open(r)
	if err != nil {
		return err
	}
	defer src.Close()
	return trust.CopyVerified(w, src, r.Length, r.SHA256)
}

// remove deletes the downloaded payload of a version, so that peers no longer get it from this machine.
func (s *payloadStore) remove(r *versions.Record) error {
	return errors.Join(s.swarm.Remove(r.InfoHash), s.removeRebuilt(r))
}
