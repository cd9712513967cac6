package state

import (
	"bytes"
	"maps"
	"slices"
	"strconv"

	"redflag/api"
)

// The top-level roles of the TUF repository, as in TrustVersions.
const (
	RoleRoot      = "root"
	RoleTargets   = "targets"
	RoleSnapshot  = "snapshot"
	RoleTimestamp = "timestamp"
)

// keptVersions is how many versions stay readable of targets, of each delegated
// role and of snapshot. An agent that has just read the timestamp may still fetch
// an older version.
const keptVersions = 4

// Metadata is a signed file of the TUF repository.
type Metadata struct {
	Version int64  `cbor:"1,keyasint"` // from 1
	Bytes   []byte `cbor:"2,keyasint"`
}

// maxSkip limits by how much the version number of node-signed metadata can rise at once. Otherwise a compromised
// node could use up all numbers.
const maxSkip = 1000

// PutTrust replaces signed metadata, all of the given files or none. The first
// version of a role can have any number; each further version must be the next
// number. Only the timestamp may skip numbers, up to maxSkip, and after a restore
// all roles but root, up to Restore.MinVersion.
type PutTrust struct {
	Root      *Metadata `cbor:"1,keyasint,omitempty"`
	Targets   *Metadata `cbor:"2,keyasint,omitempty"`
	Snapshot  *Metadata `cbor:"3,keyasint,omitempty"`
	Timestamp *Metadata `cbor:"4,keyasint,omitempty"`
	// OnlineKey is the public key that replaces the current online key, because the
	// new root lists it; nil for no change.
	OnlineKey []byte `cbor:"5,keyasint,omitempty"`
	// Roles holds the metadata of delegated roles, by name.
	Roles map[string]Metadata `cbor:"6,keyasint,omitempty"`
	// EarlierRoots lead from the current root to Root, the oldest first.
	EarlierRoots []Metadata `cbor:"7,keyasint,omitempty"`
}

func (PutTrust) entryType() EntryType { return TypePutTrust }

func (e PutTrust) apply(t *tx) []*api.Error {
	var files []roleFile
	add := func(role string, m *Metadata) {
		if m != nil {
			files = append(files, roleFile{role, *m})
		}
	}
	for _, root := range e.EarlierRoots {
		add(RoleRoot, &root)
	}
	add(RoleRoot, e.Root)
	add(RoleTargets, e.Targets)
	for _, role := range slices.Sorted(maps.Keys(e.Roles)) {
		if err := checkDelegatedRoleName(role); err != nil {
			return singleResult(err)
		}
		files = append(files, roleFile{role, e.Roles[role]})
	}
	add(RoleSnapshot, e.Snapshot)
	add(RoleTimestamp, e.Timestamp)
	if len(files) == 0 {
		return singleResult(api.Errorf(api.CodeInvalid, "no metadata was given"))
	}
	if e.OnlineKey == nil {
		return singleResult(t.putTrust(files))
	}
	var c Cluster
	if !t.get(keyCluster, &c) || !bytes.Equal(c.NextOnlineKeyPublic, e.OnlineKey) {
		return singleResult(api.Errorf(api.CodeConflict, "the cluster has another next online key").WithHint("redflag keys rotate online"))
	}
	if err := t.putTrust(files); err != nil {
		return singleResult(err)
	}
	c.SealedOnlineKey = c.SealedNextOnlineKey
	c.OnlineKeyPublic = c.NextOnlineKeyPublic
	c.SealedNextOnlineKey = nil
	c.NextOnlineKeyPublic = nil
	t.putCluster(c)
	return singleResult(nil)
}

// PutOnlineKey stores the next online key. It is not used until a new root lists
// it.
type PutOnlineKey struct {
	Sealed []byte `cbor:"1,keyasint"`
	Public []byte `cbor:"2,keyasint"` // PKIX DER
	// SealingKey is the ID of the key that encrypts Sealed.
	SealingKey string `cbor:"3,keyasint,omitempty"`
}

func (PutOnlineKey) entryType() EntryType { return TypePutOnlineKey }

func (e PutOnlineKey) apply(t *tx) []*api.Error {
	var c Cluster
	if !t.get(keyCluster, &c) {
		return singleResult(errNoCluster())
	}
	if len(e.Sealed) == 0 || len(e.Public) == 0 {
		return singleResult(api.Errorf(api.CodeInvalid, "the online key is empty"))
	}
	if e.SealingKey != c.SealingKey {
		return singleResult(errOtherSealingKey())
	}
	c.SealedNextOnlineKey = e.Sealed
	c.NextOnlineKeyPublic = e.Public
	t.putCluster(c)
	return singleResult(nil)
}

func errNoCluster() *api.Error { return api.Errorf(api.CodeConflict, "the cluster does not exist yet") }

// checkDelegatedRoleName refuses a name that a delegated role cannot have.
func checkDelegatedRoleName(role string) *api.Error {
	switch role {
	case RoleRoot, RoleTargets, RoleSnapshot, RoleTimestamp:
		return api.Errorf(api.CodeInvalid, "%s is not a delegated role", role)
	}
	if err := checkID("role", role); err != nil {
		return toAPIError(err)
	}
	return nil
}

type roleFile struct {
	role string
	Metadata
}

// putTrust checks the version numbers of signed metadata files, and stores the files under the names that a TUF
// repository with consistent snapshots uses. It also applies the withdrawals of artifact versions that the files
// list.
func (t *tx) putTrust(files []roleFile) *api.Error {
	before := t.trustVersions()
	least := t.lastRestore().MinVersion
	versions := maps.Clone(before)
	for _, f := range files {
		if err := f.checkVersion(versions[f.role], least); err != nil {
			return err
		}
		versions[f.role] = f.Version
	}
	for _, f := range files {
		t.putBytes(idKey(keyTrustFile, f.name(f.Version)), f.Bytes)
		if f.role == RoleRoot || f.role == RoleTimestamp {
			continue
		}
		t.delete(idKey(keyTrustFile, f.name(f.Version-keptVersions)))
		if f.role != RoleSnapshot && before[f.role] < least {
			t.addSignedArtifacts(f.Bytes)
		}
	}
	t.put(keyTrust, versions)
	t.machine.index.trust = versions
	for _, f := range files {
		t.noteIrreversible(f)
		t.applyWithdrawals(f)
	}
	if before[RoleRoot] == 0 {
		t.put(keyFirstLevel, t.levels().Level)
	}
	return nil
}

// LevelAtFirstRoot returns the log level that the cluster had when it got its first root metadata. It returns 0 if a
// migrated state has not recorded that level.
func (m *Machine) LevelAtFirstRoot() (level int) {
	m.read(keyFirstLevel, &level)
	return level
}

// trustVersions returns the current version of each signing role's metadata (TUF), by role.
func (t *tx) trustVersions() map[string]int64 {
	versions := map[string]int64{}
	t.get(keyTrust, &versions)
	return versions
}

// checkVersion refuses a metadata file whose version number cannot follow current. current is 0 if the role has no
// file yet. After a restore, the version number may jump to any number up to least.
func (f roleFile) checkVersion(current, least int64) *api.Error {
	if f.Version < 1 || len(f.Bytes) == 0 {
		return api.Errorf(api.CodeInvalid, "%s metadata is empty", f.role)
	}
	ok := f.Version == current+1
	if current == 0 || f.role == RoleTimestamp {
		ok = f.Version > current
	}
	if f.role == RoleSnapshot || f.role == RoleTimestamp {
		ok = ok && f.Version <= current+maxSkip
	}
	if catchesUp := f.role != RoleRoot && current < f.Version && f.Version <= least; !ok && !catchesUp {
		return api.Errorf(api.CodeConflict, "%s metadata changed: it is at version %d, so %d cannot follow", f.role, current, f.Version).
			WithHint("fetch the metadata and try again")
	}
	return nil
}

// name returns the file name of a version of the role.
func (f roleFile) name(version int64) string {
	if f.role == RoleTimestamp {
		return "timestamp.json"
	}
	return strconv.FormatInt(version, 10) + "." + f.role + ".json"
}
