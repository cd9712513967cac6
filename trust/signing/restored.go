package signing

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/trust"
	"redflag/trust/internal/grants"
)

// A cluster that was restored from a backup lacks what was signed since. The directory of keys has it.

// SkipTo makes version the lowest version of the targets and delegated roles that r renews or changes
// the keys of next; see api.TrustStatus.MinVersion. That is a time in milliseconds, which limits how many
// numbers a server can use up. A publication never skips: if its signer has missed a change, such as a
// revocation, agents that have seen the change must refuse it.
func (r *Repository) SkipTo(version int64, now time.Time) error {
	if version > now.Add(24*time.Hour).UnixMilli() {
		return api.Errorf(api.CodeConflict, "the cluster says that it was restored on %s", time.UnixMilli(version).UTC().Format(time.DateOnly)).
			WithHint("check the clock of this machine")
	}
	r.least = version
	return nil
}

// versionAfter returns the version of targets or of a delegated role that follows another one.
func (r *Repository) versionAfter(version int64) int64 { return max(version+1, r.least) }

func numberedRootPath(dir string, version int64) string {
	return filepath.Join(dir, fmt.Sprintf("%d.root.json", version))
}

// RootsAfter returns the roots that follow a version, up to the newest one.
func (r *Repository) RootsAfter(version int64) (roots [][]byte, err error) {
	newest := metadataVersion(r.root)
	if version >= newest {
		return nil, nil
	}
	for version++; version < newest; version++ {
		root, err := durable.ReadFile(numberedRootPath(r.dir, version), trust.MaxRootLength)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, api.Errorf(api.CodeNotFound, "the cluster has lost version %d of the root, and %s does not have it", version, r.dir).
				WithHint("copy %d.root.json there from another signer's directory, or root.json of that version from a backup of the keys", version)
		}
		if err != nil {
			return nil, err
		}
		roots = append(roots, root)
	}
	return append(roots, r.root), nil
}

// KeepRoots stores the earlier roots that the directory lacks, because it was copied or was used by
// an older version. It verifies what fetch returns.
func (r *Repository) KeepRoots(fetch func(version int64) ([]byte, error)) error {
	previous := r.first
	for version := int64(2); version <= metadataVersion(r.root); version++ {
		path := numberedRootPath(r.dir, version)
		root, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			if root, err = fetch(version); err == nil {
				err = trust.CheckRootUpdate(previous, root)
			}
			if err == nil && metadataVersion(root) == version {
				err = durable.WriteFile(path, root, 0o644)
			}
		}
		if err != nil {
			return fmt.Errorf("keep root %d: %w", version, err)
		}
		previous = root
	}
	return nil
}

// recordGrants returns the unrecognized fields of a new root or targets, with the record of package grants if the
// cluster was ever restored.
func (r *Repository) recordGrants(fields map[string]any, version int64, before, after map[string]bool) map[string]any {
	if r.least == 0 && grants.Of(fields) == nil {
		return fields
	}
	return grants.Record(fields, version, before, after)
}

func rootGrants(root *metadata.RootType) map[string]bool {
	all := map[string]bool{}
	for _, role := range []string{metadata.ROOT, metadata.TARGETS} {
		for _, key := range root.Roles[role].KeyIDs {
			all[grants.Name(role, key)] = true
		}
	}
	return all
}

func delegatedGrants(targets *metadata.TargetsType) map[string]bool {
	all := map[string]bool{}
	if targets.Delegations != nil {
		for _, role := range targets.Delegations.Roles {
			for _, key := range role.KeyIDs {
				all[grants.Name(role.Name, key)] = true
			}
		}
	}
	return all
}
