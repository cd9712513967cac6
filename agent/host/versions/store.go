// Package versions keeps the installed versions of artifacts on disk, and says which one is
// current. It must never change the files of the current version, and never install anything.
package versions

import (
	"cmp"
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
	"redflag/internal/base/durable"
)

const (
	dirVersions = "versions"
	dirStaging  = "staging"
	// DirState is REDFLAG_STATE_DIR of a bundle's scripts.
	DirState = "state"
	// DirModule is the tree of an update module while it runs.
	DirModule = "module"
	// LinkCurrent is the symlink to the current version, on Windows a junction.
	LinkCurrent = "current"
	linkNext    = "current.next"
	// FileRecord is the file with a version's record. It cannot be a payload's name:
	// those never start with a dot.
	FileRecord = ".redflag.json"
	maxRecord  = 64 << 10
)

// Record describes one version in the store. It is stored beside the payload, so that one
// rename moves both.
type Record struct {
	Name     string `json:"name"`
	Version  string `json:"version"`
	FileName string `json:"file_name"`
	Length   int64  `json:"length"`
	SHA256   string `json:"sha256"`
	InfoHash string `json:"info_hash"`
	// Coding says how to make the payload from what the swarm stores under InfoHash; nil
	// if that is the payload itself. Length and SHA256 always describe the payload.
	Coding *api.Coding `json:"coding,omitempty"`
	// Folder is the name of the version's directory; empty if it is the version. A version
	// that is installed again while it is current gets a second directory.
	Folder string `json:"folder,omitempty"`
	// Previous is the directory that was current before this version was installed.
	Previous string `json:"previous,omitempty"`
	// Install is the signed description of the install; nil for a plain file.
	Install *api.Install `json:"install,omitempty"`
	// Replaces is the SHA-256 of the binary that the machine's service starts,
	// for a version of the agent itself.
	Replaces string `json:"replaces,omitempty"`
	// Order is higher than that of all versions of the agent that were installed before.
	Order int `json:"order,omitempty"`
	// Newest is the newest version that the machine has had, if the machine has rolled back from it. It
	// limits how far rollbacks go.
	Newest string `json:"newest,omitempty"`
	// Slot is the slot that a system image runs in.
	Slot string `json:"slot,omitempty"`
	// Unproven is set until an install of this version has succeeded. The current version is
	// unproven during its install, and after one that failed without a rollback.
	Unproven bool `json:"unproven,omitempty"`
	// AwaitsHooks is set while the last rollback, to this version, has failed in a hook.
	AwaitsHooks bool `json:"awaits_hooks,omitempty"`
}

// again ends the name of a version's second directory. No version has such a name.
const again = "~again"

// FolderName returns the name of the version's directory.
func (r *Record) FolderName() string { return cmp.Or(r.Folder, r.Version) }

// IsFirstBinary reports whether the version is a copy of the agent that the machine's service starts. It has no signed number.
func (r *Record) IsFirstBinary() bool { return r.Install.Kind() == api.InstallSelf && r.InfoHash == "" }

// otherFolder returns the other one of the two directories that a version can have.
func (r *Record) otherFolder() string {
	if r.FolderName() == r.Version {
		return r.Version + again
	}
	return r.Version
}

// Store keeps the installed versions of artifacts on disk. The link "current" of an artifact
// points to the installed version, and is changed by one rename: after a crash at any time it
// names the old version or the new one. The next install removes what a crash has left. Only one
// goroutine may change an artifact; any may read it.
type Store struct {
	Dir string
	// Keep is how many previous versions are kept, and Budget limits their size in bytes;
	// 0 means no limit. At least one is kept.
	Keep   int
	Budget int64
	// Step is called after each durable step. Tests simulate a crash by returning an
	// error.
	Step func(name string) error
}

// Open creates the store's directory if it is missing, and completes switches that a crash has
// interrupted.
func Open(dir string) (*Store, error) {
	if err := durable.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("make artifacts directory: %w", err)
	}
	s := &Store{Dir: dir, Keep: 1}
	dirs, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list artifacts: %w", err)
	}
	for _, d := range dirs {
		if _, err := os.Lstat(s.Path(d.Name(), LinkCurrent)); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := os.Rename(s.Path(d.Name(), linkNext), s.Path(d.Name(), LinkCurrent)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("complete switch of %s: %w", d.Name(), err)
		}
	}
	return s, nil
}

// Path returns a path in the directory of an artifact.
func (s *Store) Path(name string, elem ...string) string {
	return filepath.Join(append([]string{s.Dir, name}, elem...)...)
}

// Files returns a path in the directory of a version.
func (s *Store) Files(r *Record, elem ...string) string {
	return s.Path(r.Name, append([]string{dirVersions, r.FolderName()}, elem...)...)
}

// Current returns the record of the installed version, or nil. If its files have been
// deleted, the record contains only the version, which still prevents a downgrade.
func (s *Store) Current(name string) (*Record, error) {
	link, err := s.readLink(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // absence is an answer here
	}
	if err != nil {
		return nil, fmt.Errorf("read current version of %s: %w; if %s is not a link of RedFlag, move it away", name, err, s.Path(name, LinkCurrent))
	}
	folder := filepath.Base(link)
	r, err := s.Record(name, folder)
	if errors.Is(err, fs.ErrNotExist) {
		return &Record{Name: name, Version: strings.TrimSuffix(folder, again), Folder: folder}, nil
	}
	return r, err
}

// Record returns the record in a version's directory.
func (s *Store) Record(name, folder string) (*Record, error) {
	r := &Record{}
	if err := durable.ReadJSON(s.Path(name, dirVersions, folder, FileRecord), maxRecord, r); err != nil {
		return nil, fmt.Errorf("read record of %s %s: %w", name, folder, err)
	}
	return r, nil
}

// Previous returns the record of the version that a rollback returns to, or nil.
func (s *Store) Previous(name string) (*Record, error) {
	cur, err := s.Current(name)
	if err != nil || cur == nil || cur.Previous == "" {
		return nil, err
	}
	prev, err := s.Record(name, cur.Previous)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // it was the oldest one and is gone
	}
	return prev, err
}

// Installed lists the installed artifacts. It skips those that cannot be read: the next
// command for them reports the error.
func (s *Store) Installed() ([]api.Installed, error) {
	dirs, err := os.ReadDir(s.Dir)
	if err != nil {
		return nil, fmt.Errorf("list artifacts: %w", err)
	}
	var all []api.Installed
	for _, d := range dirs {
		cur, err := s.Current(d.Name())
		if err != nil || cur == nil {
			continue
		}
		in := api.Installed{Name: d.Name(), Version: cur.Version, SHA256: cur.SHA256}
		if cur.Unproven || !s.complete(cur) {
			in.SHA256 = ""
		}
		if prev, err := s.Previous(d.Name()); err == nil && prev != nil {
			in.Previous = prev.Version
		}
		all = append(all, in)
	}
	return all, nil
}

// complete reports whether the file of a version is still there. It is called with every poll,
// so it does not read the file; Intact does. Other types of payloads are installed elsewhere.
func (s *Store) complete(r *Record) bool {
	if r.SHA256 == "" || r.Install.Kind() != api.InstallFile {
		return r.SHA256 != ""
	}
	info, err := os.Stat(s.Files(r, r.FileName))
	return err == nil && info.Size() == r.Length
}

// Agent returns the current record of the agent's own binary, or nil. It may have been
// published under several names: the one that was installed last counts.
func (s *Store) Agent() (last *Record, err error) {
	dirs, err := os.ReadDir(s.Dir)
	if err != nil {
		return nil, err
	}
	for _, d := range dirs {
		if r, err := s.Current(d.Name()); err == nil && r != nil && r.Install.Kind() == api.InstallSelf && (last == nil || r.Order > last.Order) {
			last = r
		}
	}
	return last, nil
}

// IsOperators reports whether an artifact is the operator's own software, and neither a patch set nor the agent itself.
// One whose record cannot be read counts as the operator's.
func (s *Store) IsOperators(name string) bool {
	if name == api.PatchesArtifact || name == api.ProposalArtifact {
		return false
	}
	r, err := s.Current(name)
	return err != nil || r == nil || r.Install.Kind() != api.InstallSelf
}

// Agents returns the readable records of the agent's own binary, current or kept. The one that was installed last comes first.
func (s *Store) Agents() (all []*Record) {
	names, _ := os.ReadDir(s.Dir)
	for _, name := range names {
		folders, _ := os.ReadDir(s.Path(name.Name(), dirVersions))
		for _, folder := range folders {
			if r, err := s.Record(name.Name(), folder.Name()); err == nil && r.Install.Kind() == api.InstallSelf {
				all = append(all, r)
			}
		}
	}
	slices.SortFunc(all, func(a, b *Record) int { return cmp.Compare(b.Order, a.Order) })
	return all
}

// Payloads returns the info hashes of the current versions.
func (s *Store) Payloads() ([]string, error) {
	dirs, err := os.ReadDir(s.Dir)
	if err != nil {
		return nil, fmt.Errorf("list artifacts: %w", err)
	}
	var hashes []string
	for _, d := range dirs {
		if cur, err := s.Current(d.Name()); err == nil && cur != nil && cur.InfoHash != "" {
			hashes = append(hashes, cur.InfoHash)
		}
	}
	return hashes, nil
}

// Put adds a version to the store without making it current. fill writes the payload into
// a directory, and fails unless it is the signed one. Put never changes the files of the
// current version, nor those that a rollback needs: the same version gets another directory.
func (s *Store) Put(r *Record, fill func(dir string) error) error {
	cur, err := s.Current(r.Name)
	if err != nil {
		return err
	}
	r.Folder, r.Previous = "", ""
	switch {
	case cur == nil:
	case cur.Version != r.Version:
		r.Previous = cur.FolderName()
		if cur.Previous == r.Version {
			r.Folder = r.otherFolder()
		}
	default:
		r.Previous, r.Folder = cur.Previous, cur.otherFolder()
	}
	// A postponed install has left this directory. It takes disk space, and keeps the payload from being linked again.
	if err := s.removeVersion(r.Name, r.FolderName()); err != nil {
		return fmt.Errorf("clear leftover version: %w", err)
	}
	return s.Restore(r, fill)
}

// Restore writes the files of a kept version again.
func (s *Store) Restore(r *Record, fill func(dir string) error) error {
	if err := s.stage(r, fill); err != nil {
		return err
	}
	return s.reveal(*r)
}

// stage writes the payload and its record into the staging directory.
func (s *Store) stage(r *Record, fill func(dir string) error) error {
	staging := s.Path(r.Name, dirStaging)
	if err := os.RemoveAll(staging); err != nil {
		return fmt.Errorf("clear staging: %w", err)
	}
	for _, dir := range []string{staging, s.Path(r.Name, dirVersions)} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return fmt.Errorf("make %s: %w", filepath.Base(dir), err)
		}
	}
	for _, dir := range []string{s.Dir, s.Path(r.Name)} {
		if err := durable.SyncDir(dir); err != nil {
			return err
		}
	}
	if err := s.mark("staging made"); err != nil {
		return err
	}
	if err := fill(staging); err != nil {
		return err
	}
	if err := s.mark("payload written"); err != nil {
		return err
	}
	if r.SHA256 == "" { // it was not signed, because the machine had it before
		sum, err := HashFile(filepath.Join(staging, r.FileName))
		if err != nil {
			return err
		}
		r.SHA256 = sum
	}
	if err := durable.WriteJSON(filepath.Join(staging, FileRecord), r); err != nil {
		return err
	}
	return s.mark("record written")
}

// SaveRecord replaces the record of a stored version.
func (s *Store) SaveRecord(r Record) error {
	return durable.WriteJSON(s.Files(&r, FileRecord), r)
}

// reveal renames the staging directory to the version's directory.
func (s *Store) reveal(r Record) error {
	// A crash after this point leaves the directory behind.
	if err := s.removeVersion(r.Name, r.FolderName()); err != nil {
		return fmt.Errorf("clear leftover version: %w", err)
	}
	if err := s.mark("leftover cleared"); err != nil {
		return err
	}
	if err := durable.Rename(s.Path(r.Name, dirStaging), s.Files(&r)); err != nil {
		return fmt.Errorf("name staged version: %w", err)
	}
	return s.mark("version synced")
}

// SwitchTo makes the version in a directory the current one. It can be repeated.
func (s *Store) SwitchTo(name, folder string) error {
	if _, err := s.Record(name, folder); err != nil {
		return err
	}
	if err := s.link(name, folder); err != nil {
		return fmt.Errorf("switch version: %w", err)
	}
	if err := s.mark("switched"); err != nil {
		return err
	}
	if err := durable.SyncDir(s.Path(name)); err != nil {
		return err
	}
	return s.mark("switch synced")
}

// Clear removes the link to the current version of an artifact.
func (s *Store) Clear(name string) error {
	for _, link := range linkFiles {
		if err := os.Remove(s.Path(name, link)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("clear version: %w", err)
		}
	}
	if err := s.mark("cleared"); err != nil {
		return err
	}
	return durable.SyncDir(s.Path(name))
}

func (s *Store) mark(step string) error {
	if s.Step == nil {
		return nil
	}
	return s.Step(step)
}

// HashFile returns the SHA-256 of a file in hex.
func HashFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return "", err
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}
