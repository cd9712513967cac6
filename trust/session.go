package trust

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"
	"github.com/theupdateframework/go-tuf/v2/metadata/config"
	"github.com/theupdateframework/go-tuf/v2/metadata/updater"

	"redflag/api"
	"redflag/internal/base/durable"
)

// remote is the prefix that go-tuf puts before file names.
const remote = "repository/"

// Limits of one refresh.
const (
	maxRootRotations = 256
	maxDelegations   = 32
)

// session is a single look-up with its own go-tuf updater. An updater refreshes
// only once, and caches delegated roles by name, whichever role delegated to them.
// session provides the fetcher and does all writes: go-tuf reads its state from
// dir, but it does not sync the files that it writes.
type session struct {
	ctx   context.Context // of this look-up; go-tuf's fetcher has no parameter for it
	dir   string
	fetch FetchFunc
	now   time.Time

	up      *updater.Updater
	last    string // the file that go-tuf is processing
	pending *download
	revoked revocations
}

// download is a file that go-tuf has not accepted yet.
type download struct {
	role   string
	data   []byte
	before any // go-tuf's metadata of the role before the download
}

// lookup refreshes the metadata and returns the entry for path.
func (s *session) lookup(path string) (file *metadata.TargetFiles, err error) {
	err = recoverPanic(func() error {
		if err := s.refresh(); err != nil {
			return s.explain(err, ErrMalformed)
		}
		// All files are well-formed here, so an unclassified error of go-tuf means
		// that no role has signed the path.
		file, err = s.up.GetTargetInfo(path)
		if err = s.explain(err, ErrUnknownTarget); err != nil && !errors.Is(err, ErrUnknownTarget) {
			return err
		}
		// go-tuf may have accepted the last delegated role although that does not
		// list the path.
		return errors.Join(err, s.storeAccepted(), s.checkRevoked())
	})
	return file, err
}

func (s *session) refresh() error {
	root, err := os.ReadFile(filepath.Join(s.dir, fileOf(metadata.ROOT)))
	if err != nil {
		return fmt.Errorf("%w: %w", errStore, err)
	}
	if s.revoked, err = readRevocations(s.dir); err != nil {
		return err
	}
	s.up, err = updater.New(&config.UpdaterConfig{
		MaxRootRotations:   maxRootRotations,
		MaxDelegations:     maxDelegations,
		RootMaxLength:      MaxRootLength,
		TimestampMaxLength: MaxTimestampLength,
		SnapshotMaxLength:  MaxSnapshotLength,
		TargetsMaxLength:   MaxTargetsLength,
		Fetcher:            s,
		LocalTrustedRoot:   root,
		LocalMetadataDir:   s.dir,
		RemoteMetadataURL:  remote,
		DisableLocalCache:  true, // only disables writes; storeAccepted does them
	})
	if err != nil {
		return err
	}
	s.up.UnsafeSetRefTime(s.now)
	if err := s.up.Refresh(); err != nil {
		return err
	}
	return s.storeAccepted()
}

func (s *session) explain(err, otherwise error) error {
	if err = classify(err, otherwise); err == nil {
		return nil
	}
	if s.last == "" || errors.Is(err, ErrUnknownTarget) {
		return err
	}
	return fmt.Errorf("check %s: %w", s.last, err)
}

// DownloadFile implements go-tuf's fetcher.
func (s *session) DownloadFile(address string, maxLength int64, _ time.Duration) ([]byte, error) {
	if err := s.storeAccepted(); err != nil {
		return nil, err
	}
	s.last = strings.TrimPrefix(address, remote)
	role, err := url.PathUnescape(roleOf(s.last))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	// A larger length in metadata does not raise the limit.
	limit := max(0, min(maxLength, maxLengthOf(role)))
	data, err := s.fetch(s.ctx, s.last, limit)
	if err != nil {
		return nil, s.fetchError(role, err)
	}
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("%w: more than %d bytes", ErrLength, limit)
	}
	if err := checkFile(role, data); err != nil {
		return nil, err
	}
	s.pending = &download{role: role, data: data, before: s.accepted(role)}
	return data, nil
}

func (s *session) fetchError(role string, err error) error {
	switch code := api.CodeOf(err); {
	case role == metadata.ROOT && (code == api.CodeNotFound || errors.Is(err, fs.ErrNotExist)):
		// go-tuf expects this error after the newest root.
		return &metadata.ErrDownloadHTTP{StatusCode: http.StatusNotFound, URL: s.last}
	case code == api.CodeTooLarge:
		return fmt.Errorf("%w: %w", ErrLength, err)
	default:
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
}

// accepted returns go-tuf's current metadata of a role. The pointer changes when go-tuf
// accepts another file.
func (s *session) accepted(role string) any {
	set := s.up.GetTrustedMetadataSet()
	switch role {
	case metadata.ROOT:
		return set.Root
	case metadata.TIMESTAMP:
		return set.Timestamp
	case metadata.SNAPSHOT:
		return set.Snapshot
	default:
		return set.Targets[role]
	}
}

// storeAccepted stores the last download if go-tuf has accepted it. It runs before the
// next download and after a successful look-up, but not after a refusal. So files
// are stored in the order root, timestamp, snapshot, targets, and go-tuf can
// continue after a crash between any two.
func (s *session) storeAccepted() error {
	p := s.pending
	s.pending = nil
	if p == nil || s.accepted(p.role) == p.before {
		return nil
	}
	if err := s.admit(p.role); err != nil {
		return err
	}
	if err := durable.WriteFile(filepath.Join(s.dir, fileOf(p.role)), p.data, 0o600); err != nil {
		return fmt.Errorf("%w: %w", errStore, err)
	}
	return nil
}

// fileOf returns the name of a role's file on disk. It escapes the role, because
// the delegating role chooses the name and it may contain anything.
func fileOf(role string) string { return url.PathEscape(role) + ".json" }
