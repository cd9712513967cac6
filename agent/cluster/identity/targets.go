package identity

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/trust"
)

// Targets looks up signed targets. Its trust starts from the root hash that was pinned at
// enrolment, never from a node.
type Targets struct {
	// Neighbours returns other sources of metadata, for use while no node is reachable. It is optional, and
	// must be set before the first look-up.
	Neighbours func(context.Context) []trust.FetchFunc

	dir   string // of the verifier
	pin   string // file with the hash of the root
	fetch trust.FetchFunc
	clock func() time.Time // nil means the machine's clock

	mu       sync.Mutex
	verifier *trust.Verifier

	seenMu sync.Mutex          // mu is held while the first root is fetched
	seen   *api.SignedVersions // nil until Seen reads them, and after each look-up
}

// NewTargets returns the targets for the root that was pinned in dataDir. It gets
// metadata through fetch. clock may be nil.
func NewTargets(dataDir string, fetch trust.FetchFunc, clock func() time.Time) *Targets {
	return &Targets{
		dir:   filepath.Join(dataDir, "trust"),
		pin:   filepath.Join(dataDir, "root.sha256"),
		fetch: fetch,
		clock: clock,
	}
}

// Target returns the signed target at path.
func (s *Targets) Target(ctx context.Context, path string) (trust.Target, error) {
	return lookUp(ctx, s, func(v *trust.Verifier, fetch trust.FetchFunc) (trust.Target, error) {
		return v.Target(ctx, fetch, path)
	})
}

// CheckWithdrawn returns an error if this machine has seen the withdrawal of the version at path. It fetches nothing.
func (s *Targets) CheckWithdrawn(path string) error { return trust.CheckWithdrawn(s.dir, path) }

// Versions returns the signed versions of the product that has the target at path.
func (s *Targets) Versions(ctx context.Context, path string) ([]string, error) {
	return lookUp(ctx, s, func(v *trust.Verifier, fetch trust.FetchFunc) ([]string, error) {
		return v.Versions(ctx, fetch, path)
	})
}

func (s *Targets) open(ctx context.Context, fetch trust.FetchFunc) (*trust.Verifier, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.verifier != nil {
		return s.verifier, nil
	}
	v, err := trust.Open(s.dir, nil)
	if errors.Is(err, trust.ErrUnavailable) { // the cluster had no root when this machine enrolled
		var root []byte
		if root, err = s.pinnedRoot(ctx, fetch); err != nil {
			return nil, err
		}
		v, err = trust.Open(s.dir, root)
	}
	if err != nil {
		return nil, err
	}
	if s.clock != nil {
		v.UseClock(s.clock)
	}
	s.verifier = v
	return v, nil
}

// pinnedRoot fetches the first root and compares its hash with the pinned one.
func (s *Targets) pinnedRoot(ctx context.Context, fetch trust.FetchFunc) ([]byte, error) {
	pin, err := os.ReadFile(s.pin)
	if err != nil {
		return nil, api.Failf(api.ErrorVerify, "no trusted root; enrol again with a token that carries one: %w", err)
	}
	root, err := fetch(ctx, "1.root.json", trust.MaxRootLength)
	switch api.CodeOf(err) {
	case "":
	case api.CodeNotFound:
		return nil, api.Failf(api.ErrorVerify, "no trusted root; the cluster has none yet: %w", err)
	default:
		return nil, fmt.Errorf("fetch root: %w: %w", trust.ErrUnavailable, err)
	}
	if got := trust.RootHash(root); got != strings.TrimSpace(string(pin)) {
		return nil, api.Failf(api.ErrorVerify, "no trusted root; the cluster's has hash %s, the pinned hash is %s", got, pin)
	}
	return root, nil
}

// pinRoot stores the hash that the root must have, and the root itself if it is known.
func (s *Targets) pinRoot(hash string, root []byte) error {
	// Files of an interrupted enrolment belong to another token.
	if err := os.RemoveAll(s.dir); err != nil {
		return fmt.Errorf("remove old trusted metadata: %w", err)
	}
	if root != nil {
		if _, err := trust.Open(s.dir, root); err != nil {
			return err
		}
	}
	return durable.WriteFile(s.pin, []byte(hash+"\n"), 0o600)
}
