package signing

import (
	"errors"
	"fmt"
	"os"
	"time"

	"redflag/trust"
)

// Adopt gives dir the metadata of a repository that somebody else has created, and opens it. The caller must have first
// and root from a person whom it trusts. A directory that has metadata keeps it, if its first root is the same.
func Adopt(dir string, first, root, targets []byte, opts Options) (*Repository, error) {
	r, err := Open(dir, opts)
	switch {
	case err == nil && trust.RootHash(r.first) != trust.RootHash(first):
		return nil, fmt.Errorf("%s is for another cluster: %w", dir, ErrKeysExist)
	case !errors.Is(err, ErrNoKeys):
		return r, err
	}
	if _, err := trust.CheckTargets(root, targets, time.Time{}); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	r = &Repository{dir: dir, ring: newKeyring(dir, opts), first: first, root: root, targets: targets}
	return r, r.store()
}
