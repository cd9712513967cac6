package trust

import (
	"crypto/ed25519"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"
)

// Limits of metadata files, in bytes. Larger files are refused before they are
// parsed.
const (
	MaxRootLength      = 64 << 10
	MaxTimestampLength = 16 << 10
	MaxSnapshotLength  = 256 << 10
	MaxTargetsLength   = 2 << 20 // per targets role; a version with one delta takes about 820
)

// maxKeys limits the signatures of a file and the keys of a role. go-tuf compares
// signatures pairwise and encodes the file again for each key, so verifying a small
// malicious file could otherwise take minutes.
const maxKeys = 64

// maxLengthOf returns the limit for the file of a role, in bytes.
func maxLengthOf(role string) int64 {
	switch role {
	case metadata.ROOT:
		return MaxRootLength
	case metadata.TIMESTAMP:
		return MaxTimestampLength
	case metadata.SNAPSHOT:
		return MaxSnapshotLength
	default:
		return MaxTargetsLength
	}
}

// Parse parses a metadata file without verifying it, for packages that create the
// next version. It returns an ErrLength or ErrMalformed error for files that go-tuf
// could not handle safely.
func Parse[T metadata.Roles](data []byte) (m *metadata.Metadata[T], err error) {
	role := typeOf[T]()
	if limit := maxLengthOf(role); int64(len(data)) > limit {
		return nil, fmt.Errorf("%s: %w: %d bytes, the limit is %d", role, ErrLength, len(data), limit)
	}
	err = recoverPanic(func() error {
		if err := countSignatures(data); err != nil {
			return err
		}
		m, err = new(metadata.Metadata[T]).FromBytes(data)
		if err != nil {
			return err
		}
		return checkShape(any(m))
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", role, classify(err, ErrMalformed))
	}
	return m, nil
}

// typeOf returns the TUF name of the metadata type T.
func typeOf[T metadata.Roles]() string {
	switch any(*new(T)).(type) {
	case metadata.RootType:
		return metadata.ROOT
	case metadata.TimestampType:
		return metadata.TIMESTAMP
	case metadata.SnapshotType:
		return metadata.SNAPSHOT
	default:
		return metadata.TARGETS
	}
}

// checkFile checks that the metadata file of a role can be parsed.
func checkFile(role string, data []byte) (err error) {
	switch role {
	case metadata.ROOT:
		_, err = Parse[metadata.RootType](data)
	case metadata.TIMESTAMP:
		_, err = Parse[metadata.TimestampType](data)
	case metadata.SNAPSHOT:
		_, err = Parse[metadata.SnapshotType](data)
	default:
		_, err = Parse[metadata.TargetsType](data)
	}
	return err
}

func countSignatures(data []byte) error {
	var envelope struct {
		Signatures []json.RawMessage `json:"signatures"`
	}
	if err := json.Unmarshal(data, &envelope); err != nil {
		return err
	}
	return checkCount("signatures", len(envelope.Signatures))
}

func checkCount(what string, n int) error {
	if n > maxKeys {
		return fmt.Errorf("%w: %d %s, the limit is %d", ErrMalformed, n, what, maxKeys)
	}
	return nil
}

// checkShape refuses metadata on which go-tuf would panic later.
func checkShape(m any) error {
	switch m := m.(type) {
	case *metadata.Metadata[metadata.RootType]:
		return checkRootShape(&m.Signed)
	case *metadata.Metadata[metadata.TimestampType]:
		return checkMeta(m.Signed.Meta, "snapshot.json")
	case *metadata.Metadata[metadata.SnapshotType]:
		return checkMeta(m.Signed.Meta, "targets.json")
	case *metadata.Metadata[metadata.TargetsType]:
		return checkDelegations(m.Signed.Delegations)
	}
	return nil
}

func checkRootShape(root *metadata.RootType) error {
	for _, name := range metadata.TOP_LEVEL_ROLE_NAMES {
		role := root.Roles[name]
		if role == nil {
			return fmt.Errorf("%w: role %s is missing", ErrMalformed, name)
		}
		if err := checkCount("keys of a role", len(role.KeyIDs)); err != nil {
			return err
		}
	}
	return checkKeys(root.Keys)
}

func checkKeys(keys map[string]*metadata.Key) error {
	for id, key := range keys {
		if key == nil {
			return fmt.Errorf("%w: key %.16q is null", ErrMalformed, id)
		}
		// crypto/ed25519 panics if the length is wrong.
		if key.Type == metadata.KeyTypeEd25519 && hex.DecodedLen(len(key.Value.PublicKey)) != ed25519.PublicKeySize {
			return fmt.Errorf("%w: key %.16q has a wrong length", ErrMalformed, id)
		}
		// People and go-tuf identify keys by their ids. With a false id, a key
		// could count twice or stand for another key.
		if own, err := key.ID(); err != nil || own != id {
			return fmt.Errorf("%w: key %.16q has the wrong id, it should be %.16q", ErrMalformed, id, own)
		}
	}
	return nil
}

func checkMeta(meta map[string]*metadata.MetaFiles, required string) error {
	for name, info := range meta {
		if info == nil {
			return fmt.Errorf("%w: entry %.64q is null", ErrMalformed, name)
		}
	}
	if meta[required] == nil {
		return fmt.Errorf("%w: no entry for %s", ErrMalformed, required)
	}
	return nil
}

func checkDelegations(d *metadata.Delegations) error {
	if d == nil {
		return nil
	}
	if d.SuccinctRoles != nil {
		return fmt.Errorf("%w: succinct roles are not used", ErrMalformed)
	}
	for i := range d.Roles {
		if len(d.Roles[i].PathHashPrefixes) > 0 || !d.Roles[i].Terminating {
			return fmt.Errorf("%w: delegated role %.80q must be terminating and use path patterns", ErrMalformed, d.Roles[i].Name)
		}
		// The file of such a role would replace that of the top-level role on disk,
		// where names may not be case-sensitive.
		switch strings.ToLower(d.Roles[i].Name) {
		case metadata.ROOT, metadata.TIMESTAMP, metadata.SNAPSHOT, metadata.TARGETS:
			return fmt.Errorf("%w: a delegated role is called %s", ErrMalformed, d.Roles[i].Name)
		}
		if err := checkCount("keys of a role", len(d.Roles[i].KeyIDs)); err != nil {
			return err
		}
	}
	return checkKeys(d.Keys)
}

// checkExpiry returns an ErrExpired error if expires is before now. A zero now
// skips the check.
func checkExpiry(role string, expires, now time.Time) error {
	if now.After(expires) {
		return fmt.Errorf("%s: %w: on %s", role, ErrExpired, expires.UTC().Format(time.RFC3339))
	}
	return nil
}

// roleOf returns the role in a file name such as "3.root.json".
func roleOf(name string) string {
	role := strings.TrimSuffix(name, ".json")
	if version, rest, ok := strings.Cut(role, "."); ok && strings.Trim(version, "0123456789") == "" {
		return rest
	}
	return role
}
