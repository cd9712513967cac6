package signing

import (
	"encoding/hex"
	"encoding/json"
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
	"redflag/trust/internal/extras"
)

// ErrTargetExists means that this version was signed before with other content. A
// version must never change, because agents that have installed it would not
// notice.
var ErrTargetExists = errors.New("this version was published before with other content (publish a new version)")

// ErrIncomplete means that metadata needs the signatures of other people.
var ErrIncomplete = errors.New("more signatures are needed (give the staged directory to another key holder, who runs redflag keys sign)")

// Repository is the operator's side of the TUF repository. It is not safe for
// concurrent use. If two operators with copies of the keys publish at once, the
// cluster accepts only one of the two new versions.
type Repository struct {
	dir     string
	ring    *keyring
	first   []byte // pinned by registration tokens
	root    []byte // newest root that a cluster is known to have
	targets []byte // newest targets that a cluster is known to have
	least   int64  // see SkipTo
}

func firstPath(dir string) string   { return numberedRootPath(dir, 1) }
func rootPath(dir string) string    { return filepath.Join(dir, "root.json") }
func targetsPath(dir string) string { return filepath.Join(dir, "targets.json") }

// keysFormat is the format of a key directory, see durable.CheckFormat.
const keysFormat = 1

// Open returns the repository in dir, or ErrNoKeys. It needs neither private keys
// nor a passphrase until something is signed.
func Open(dir string, opts Options) (*Repository, error) {
	if err := durable.CheckFormat(dir, "key directory", keysFormat); err != nil {
		return nil, err
	}
	r := &Repository{dir: dir, ring: newKeyring(dir, opts)}
	var err error
	for path, into := range map[string]*[]byte{
		firstPath(dir): &r.first, rootPath(dir): &r.root, targetsPath(dir): &r.targets,
	} {
		if *into, err = readFile(path); err != nil {
			return nil, fmt.Errorf("open signing keys: %w", err)
		}
	}
	if err := trust.CheckRootUpdate(nil, r.root); err != nil {
		return nil, fmt.Errorf("open signing keys: local %w", err)
	}
	return r, nil
}

func readFile(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", path, ErrNoKeys)
	}
	return data, err
}

// First returns the first root metadata, whose hash registration tokens contain.
func (r *Repository) First() []byte { return r.first }

// Root returns the newest root metadata.
func (r *Repository) Root() []byte { return r.root }

// Targets returns the targets metadata of the last Commit.
func (r *Repository) Targets() []byte { return r.targets }

// Keys returns the keys that this machine can sign with.
func (r *Repository) Keys() ([]Key, error) { return r.ring.list() }

// NewKey creates a key in the directory. ChangeRoot can give it a role.
func (r *Repository) NewKey(name string) (Key, error) { return NewKey(r.dir, name, r.ring.opts) }

// AddTarget calls AddTargets with one target for the top-level targets role.
func (r *Repository) AddTarget(current []byte, t trust.Target, now time.Time) ([]byte, error) {
	return r.AddTargets(metadata.TARGETS, current, []trust.Target{t}, now)
}

// AddTargets returns new metadata of the targets role or of a delegated one, with
// ts added to the existing targets. ts must not be empty; either all of it is
// signed or nothing. current is the cluster's metadata, or nil to start from the
// local file. If the local file is newer, it is used instead: so a server cannot
// bring back old metadata, and a cluster that was restored from a backup gets
// everything again.
//
// The result is the version after the newer of both. It is not stored: call Commit
// once the cluster has accepted it. With ErrIncomplete it contains the signatures
// of this machine's keys and needs others. It returns ErrTargetExists if a version
// has other content, and errors of package trust if current or a target is not
// valid.
func (r *Repository) AddTargets(role string, current []byte, ts []trust.Target, now time.Time) ([]byte, error) {
	signed, err := r.addTargets(role, current, ts, now)
	if err != nil {
		return signed, fmt.Errorf("sign target %s: %w", ts[0].Path, err)
	}
	return signed, nil
}

func (r *Repository) addTargets(role string, current []byte, ts []trust.Target, now time.Time) ([]byte, error) {
	d, err := r.roleOf(role)
	if err != nil {
		return nil, err
	}
	m, named, err := d.latest(current)
	if err != nil {
		return nil, err
	}
	withdrawn := extras.Withdrawn(&m.Signed)
	for _, t := range ts {
		if err := t.Validate(); err != nil {
			return nil, err
		}
		if slices.Contains(withdrawn, api.TargetPath(t.Custom.Name, t.Custom.Version)) {
			return nil, api.Errorf(api.CodeConflict, "%s %s was withdrawn, and its name stays used", t.Custom.Name, t.Custom.Version).WithHint("use a new version")
		}
		if old, ok := named[t.Path]; ok && !old.Equal(t) {
			return nil, ErrTargetExists
		} else if ok {
			continue // the signed form may have fields of a later version
		}
		if m.Signed.Targets[t.Path], err = fileOf(t); err != nil {
			return nil, err
		}
	}
	return r.signNext(d, m, now)
}

// signNext signs m as the next version of a role's metadata.
func (r *Repository) signNext(d signingRole, m *targetsMetadata, now time.Time) ([]byte, error) {
	m.Signed.Version++
	if err := setExpiry(d.role, &m.Signed, r.root, now); err != nil {
		return nil, err
	}
	m.ClearSignatures()
	signed, err := r.signAs(d, m)
	if err != nil {
		return nil, err
	}
	// This check finds an expired root, too many targets, and paths that the role
	// may not sign before agents see them.
	_, err = d.check(signed, now)
	if errors.Is(err, trust.ErrSignature) && !d.hasThreshold(m) {
		return signed, ErrIncomplete
	}
	return signed, err
}

// Commit stores targets that the cluster has accepted. It returns trust.ErrRollback
// if they are older than the local ones.
func (r *Repository) Commit(targets []byte) error { return r.CommitRole(metadata.TARGETS, targets) }

// CommitRole is Commit for targets or a delegated role.
func (r *Repository) CommitRole(role string, file []byte) error {
	d, err := r.roleOf(role)
	if err == nil {
		err = d.commit(file)
	}
	if err != nil {
		return fmt.Errorf("commit %s: %w", role, err)
	}
	if role == metadata.TARGETS {
		r.targets = file
	}
	return nil
}

// Check verifies the metadata of a role with the local root and targets, and
// returns its content. A zero now skips the expiry.
func (r *Repository) Check(role string, file []byte, now time.Time) (trust.TargetsSummary, error) {
	d, err := r.roleOf(role)
	if err != nil {
		return trust.TargetsSummary{}, err
	}
	return d.check(file, now)
}

// fileOf converts a target to its TUF form.
func fileOf(t trust.Target) (*metadata.TargetFiles, error) {
	sum, err := hex.DecodeString(t.SHA256)
	if err != nil {
		return nil, fmt.Errorf("encode hash: %w", err)
	}
	custom, err := json.Marshal(t.Custom)
	if err != nil {
		return nil, fmt.Errorf("encode custom field: %w", err)
	}
	raw := json.RawMessage(custom)
	return &metadata.TargetFiles{
		Length: t.Length,
		Hashes: metadata.Hashes{"sha256": sum},
		Custom: &raw,
		Path:   t.Path,
	}, nil
}
