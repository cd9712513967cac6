package signing

import (
	"crypto"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/trust"
	"redflag/trust/internal/tufsign"
)

// targetsMetadata is the metadata of the targets role or of a delegated role.
type targetsMetadata = metadata.Metadata[metadata.TargetsType]

// signingRole contains what is needed to sign the metadata of one role: targets or a
// delegated role.
type signingRole struct {
	role      string
	path      string   // path of the local file
	local     []byte   // content of that file; nil if a delegated role was never signed here
	keys      []string // ids of the keys that may sign
	threshold int
	// maxUnverified is the highest version number that is accepted from a file that does
	// not verify. Otherwise a server could invent a file with a version so high
	// that no later one is possible. The limit grows with each version of targets,
	// and every removal of a key creates one.
	maxUnverified int64
	check         func(file []byte, now time.Time) (trust.TargetsSummary, error)
}

// roleOf returns the signing data of a role according to the local root and targets.
func (r *Repository) roleOf(role string) (signingRole, error) {
	return r.roleUnder(role, r.root, r.targets)
}

// roleUnder returns the signing data of a role according to root and targets, which may be
// staged and not have enough signatures yet.
func (r *Repository) roleUnder(role string, root, targets []byte) (d signingRole, err error) {
	if role == trust.RoleTargets {
		m, err := trust.Parse[metadata.RootType](root)
		if err != nil {
			return signingRole{}, err
		}
		keys := m.Signed.Roles[role]
		return signingRole{
			role: role, path: targetsPath(r.dir), local: r.targets, keys: keys.KeyIDs, threshold: keys.Threshold,
			check: func(file []byte, now time.Time) (trust.TargetsSummary, error) {
				return trust.CheckTargets(root, file, now)
			},
		}, nil
	}
	delegated, err := trust.Delegations(targets)
	if err != nil {
		return signingRole{}, err
	}
	over, err := trust.Parse[metadata.TargetsType](targets)
	if err != nil {
		return signingRole{}, err
	}
	i := slices.IndexFunc(delegated, func(d trust.Delegation) bool { return d.Role == role })
	if i < 0 {
		return signingRole{}, api.Errorf(api.CodeNotFound, "there is no delegated role %.80q", role).
			WithHint("redflag keys status lists the roles; redflag keys delegate makes one")
	}
	d = signingRole{
		role: role, path: rolePath(r.dir, role), keys: delegated[i].Keys, threshold: delegated[i].Threshold,
		maxUnverified: min(over.Signed.Version, 1<<30) << 32,
		check: func(file []byte, now time.Time) (trust.TargetsSummary, error) {
			return trust.CheckDelegated(targets, role, file, now)
		},
	}
	if d.local, err = durable.ReadFile(d.path, trust.MaxTargetsLength); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return signingRole{}, fmt.Errorf("read role %s: %w", role, err)
	}
	return d, nil
}

func rolePath(dir, role string) string { return filepath.Join(dir, "roles", role+".json") }

// latest returns the metadata to extend: current or the local file, whichever has
// the higher version. It also returns the targets in it.
//
// The targets role must verify. The file of a delegated role need not, because its
// key may have been removed. Then only its version number is used, and the next one
// must be higher.
func (d signingRole) latest(current []byte) (base *targetsMetadata, named map[string]trust.Target, err error) {
	base = metadata.Targets(time.Time{})
	base.Signed.Version = 0
	version := int64(0)
	for _, f := range []struct {
		whose string
		file  []byte
	}{{"local", d.local}, {"the cluster's", current}} {
		if f.file == nil {
			continue
		}
		m, err := trust.Parse[metadata.TargetsType](f.file)
		if err != nil {
			return nil, nil, fmt.Errorf("%s %w", f.whose, err)
		}
		version = max(version, m.Signed.Version)
		summary, err := d.check(f.file, time.Time{})
		switch {
		case err == nil && m.Signed.Version >= base.Signed.Version:
			base, named = m, summary.Targets
		case err != nil && d.role == metadata.TARGETS:
			return nil, nil, fmt.Errorf("%s %w", f.whose, err)
		case err != nil && m.Signed.Version > d.maxUnverified:
			return nil, nil, fmt.Errorf("%s %w: and its version %d is too high to be real", f.whose, err, m.Signed.Version)
		}
	}
	base.Signed.Version = version
	if base.Signed.Targets == nil {
		base.Signed.Targets = map[string]*metadata.TargetFiles{}
	}
	return base, named, nil
}

func (d signingRole) commit(file []byte) error {
	next, err := d.check(file, time.Time{})
	if err != nil {
		return err
	}
	if d.local != nil {
		local, err := trust.Parse[metadata.TargetsType](d.local)
		if err != nil {
			return fmt.Errorf("local %w", err)
		}
		if next.Version < local.Signed.Version {
			return fmt.Errorf("%w: version %d, the local one is %d", trust.ErrRollback, next.Version, local.Signed.Version)
		}
	}
	if err := os.MkdirAll(filepath.Dir(d.path), 0o700); err != nil {
		return err
	}
	return durable.WriteFile(d.path, file, 0o644)
}

// hasThreshold reports whether m has the required number of signatures.
func (d signingRole) hasThreshold(m *targetsMetadata) bool {
	n := 0
	for _, s := range m.Signatures {
		if slices.Contains(d.keys, s.KeyID) {
			n++
		}
	}
	return n >= d.threshold
}

// signAs adds the signatures of this machine's keys for the role.
func (r *Repository) signAs(d signingRole, m *targetsMetadata) ([]byte, error) {
	signers, err := r.keysOf(d)
	if err != nil {
		return nil, err
	}
	return tufsign.Add(m, signers...)
}

func (r *Repository) keysOf(d signingRole) ([]crypto.Signer, error) {
	signers, err := r.ring.signers(d.keys)
	if err == nil && len(signers) == 0 {
		err = fmt.Errorf("no key of %s is in %s: %w", d.role, r.ring.dir, ErrNoKeys)
	}
	return signers, err
}
