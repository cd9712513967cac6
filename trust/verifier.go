package trust

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/internal/base/durable"
)

// FetchFunc returns the metadata file with this name, such as "timestamp.json" or
// "3.root.json", and at most maxLength bytes. If the file does not exist it returns
// an api.Error with CodeNotFound, or fs.ErrNotExist. The returned bytes need not be
// trustworthy.
type FetchFunc func(ctx context.Context, name string, maxLength int64) ([]byte, error)

// Verifier looks up which targets the operator has signed. It stores the newest
// metadata that it trusts in a directory, so that it refuses older metadata also
// after a restart. It is safe for concurrent use, but handles one call at a time.
// Only one process may use the directory.
type Verifier struct {
	dir  string
	turn chan struct{} // holds one token, because go-tuf is not safe for concurrent use
	now  func() time.Time
}

// Open returns a verifier with its state in dir, which is created if needed. root
// is the pinned root metadata. It is only used if dir has no root yet, and may be
// nil otherwise; without any root the error is ErrUnavailable. An unreadable root
// in dir is an error and is not replaced, because it may be newer than the pinned
// one. Other unreadable files are deleted and fetched again.
func Open(dir string, root []byte) (*Verifier, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open trusted metadata: %w", err)
	}
	if err := dropUnreadable(dir); err != nil {
		return nil, fmt.Errorf("open trusted metadata: %w", err)
	}
	if err := ensureRoot(dir, root); err != nil {
		return nil, fmt.Errorf("open trusted metadata: %w", err)
	}
	return &Verifier{dir: dir, turn: make(chan struct{}, 1), now: time.Now}, nil
}

// UseClock replaces the clock that decides about expiry. Call it before the first
// look-up.
func (v *Verifier) UseClock(now func() time.Time) { v.now = now }

// ensureRoot makes sure that dir contains a valid root.
func ensureRoot(dir string, pinned []byte) error {
	path := filepath.Join(dir, fileOf(metadata.ROOT))
	stored, err := os.ReadFile(path)
	switch {
	case err == nil:
		_, err = openRoot(stored)
		return err
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case pinned == nil:
		return fmt.Errorf("%w: there is no root metadata yet", ErrUnavailable)
	}
	if _, err := openRoot(pinned); err != nil {
		return fmt.Errorf("pinned %w", err)
	}
	return durable.WriteFile(path, pinned, 0o600)
}

// dropUnreadable deletes damaged metadata files, because go-tuf would fail on them
// each time. Files with a wrong signature can stay: go-tuf ignores them.
func dropUnreadable(dir string) error {
	files, err := filepath.Glob(filepath.Join(dir, "*.json"))
	if err != nil {
		return err
	}
	for _, path := range files {
		role := strings.TrimSuffix(filepath.Base(path), ".json")
		if role == metadata.ROOT {
			continue
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if checkFile(role, data) == nil {
			continue
		}
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return nil
}

// Target refreshes the metadata and returns the signed target at path. If any of
// the metadata is refused, it returns one of this package's errors and keeps the
// metadata that it trusted before. It waits for other calls and for fetch, until
// ctx ends.
func (v *Verifier) Target(ctx context.Context, fetch FetchFunc, path string) (Target, error) {
	var t Target
	err := v.with(ctx, fetch, func(s *session) error {
		file, err := s.lookup(path)
		if err := cmp.Or(CheckWithdrawn(v.dir, path), err); err != nil {
			return err
		}
		if t, err = targetOf(path, file); err != nil {
			return err
		}
		if err := s.checkSigner(&t); err != nil {
			return err
		}
		return t.Validate()
	})
	if err != nil {
		return Target{}, fmt.Errorf("look up target %s: %w", path, err)
	}
	return t, nil
}

// Versions refreshes the metadata and returns the signed versions of the product that has the
// target at path, unsorted. The versions come from the roles that were searched for the target.
func (v *Verifier) Versions(ctx context.Context, fetch FetchFunc, path string) ([]string, error) {
	product, _, _ := strings.Cut(path, "/")
	var versions []string
	err := v.with(ctx, fetch, func(s *session) error {
		if _, err := s.lookup(path); err != nil {
			return err
		}
		for _, role := range s.up.GetTrustedMetadataSet().Targets {
			for p := range role.Signed.Targets {
				name, version, ok := strings.Cut(p, "/")
				if ok && name == product && api.ValidID(version) && !slices.Contains(versions, version) {
					versions = append(versions, version)
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("look up versions of %s: %w", product, err)
	}
	return versions, nil
}

// File looks up a file in any TUF repository, not only in ours: it ignores the
// custom field and also accepts a SHA-512.
func (v *Verifier) File(ctx context.Context, fetch FetchFunc, path string) (File, error) {
	var f File
	err := v.with(ctx, fetch, func(s *session) error {
		file, err := s.lookup(path)
		if err != nil {
			return err
		}
		f, err = fileOfTarget(file)
		return err
	})
	return f, err
}

// Refresh refreshes the metadata without looking up a target.
func (v *Verifier) Refresh(ctx context.Context, fetch FetchFunc) error {
	return v.with(ctx, fetch, func(s *session) error {
		return recoverPanic(func() error {
			if err := s.refresh(); err != nil {
				return s.explain(err, ErrMalformed)
			}
			return nil
		})
	})
}

// with runs f with a new session, one at a time.
func (v *Verifier) with(ctx context.Context, fetch FetchFunc, f func(*session) error) error {
	select {
	case v.turn <- struct{}{}:
		defer func() { <-v.turn }()
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnavailable, ctx.Err())
	}
	return f(&session{ctx: ctx, dir: v.dir, fetch: fetch, now: v.now().UTC()})
}
