package state

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"redflag/api"
)

// A withdrawal has no entry of its own. It is part of the signed metadata of a role, so it takes effect however that
// file arrives: alone, with a publication, or again after a restore.

// fieldWithdrawn is the field of targets metadata that lists the paths of withdrawn versions.
const fieldWithdrawn = "x-redflag-withdrawn"

// withdrawnKey returns the key under which an artifact version is stored after it was withdrawn.
func withdrawnKey(name, version string) []byte {
	return metaKey("withdrawn\x00" + name + "\x00" + version)
}

// withdrawnPaths returns the paths of the versions that a targets file withdraws.
func withdrawnPaths(file []byte) (paths []string) {
	if !bytes.Contains(file, []byte(fieldWithdrawn)) {
		return nil
	}
	var envelope struct {
		Signed json.RawMessage `json:"signed"`
	}
	// Use a map, because a struct would also match the field's name in upper case, which agents ignore.
	var signed map[string]json.RawMessage
	if json.Unmarshal(file, &envelope) != nil || json.Unmarshal(envelope.Signed, &signed) != nil || json.Unmarshal(signed[fieldWithdrawn], &paths) != nil {
		return nil
	}
	return paths
}

// applyWithdrawals unpublishes the artifact versions that the new signed metadata file f lists as withdrawn. The
// top-level signing role, targets, can withdraw any version. A delegated role can withdraw only versions that no
// other role has signed.
func (t *tx) applyWithdrawals(f roleFile) {
	if !listsVersions(f.role) {
		return
	}
	foreign := sync.OnceValue(func() map[string]bool { return t.signedByOthers(f.role) })
	for _, path := range withdrawnPaths(f.Bytes) {
		name, version, _ := strings.Cut(path, "/")
		var a api.Artifact
		if t.get(artifactKey(name, version), &a) && (f.role == RoleTargets || !foreign()[path]) {
			t.withdrawVersion(a)
		}
	}
}

// listsVersions reports whether the metadata of a TUF signing role lists artifact versions. That is true for the role
// targets and for delegated roles.
func listsVersions(role string) bool {
	return role != RoleRoot && role != RoleSnapshot && role != RoleTimestamp
}

// signedByOthers returns the paths of the artifact versions in the current metadata files of all signing roles except
// role.
func (t *tx) signedByOthers(role string) map[string]bool {
	paths := map[string]bool{}
	for other, version := range t.trustVersions() {
		if other == role || !listsVersions(other) || t.err != nil {
			continue
		}
		t.fail(viewRow(t.batch, idKey(keyTrustFile, roleFile{role: other}.name(version)), func(file []byte) error {
			for _, v := range SignedVersions(file) {
				paths[api.TargetPath(v.Name, v.Version)] = true
			}
			return nil
		}))
	}
	return paths
}

// withdrawVersion unpublishes a version, and aborts all rollouts and assignments (records of which version machines
// should have) that would install the version. The aborted assignments are kept, because a rollback needs them to
// find the machines and their previous version.
func (t *tx) withdrawVersion(a api.Artifact) {
	t.delete(artifactKey(a.Name, a.Version))
	t.put(withdrawnKey(a.Name, a.Version), a)
	x := t.machine.index
	for _, assigned := range slices.Clone(x.assignments) {
		if assigned.row.Artifact == a.Name && assigned.row.Version == a.Version {
			assigned.row.Withdrawn = true
			t.blockEndedSet(assigned, api.BlockWithdrawn, nil, t.index)
			t.abortAssignment(assigned, false)
		}
	}
	for _, r := range slices.Clone(x.active) {
		if r.row.Kind.NeedsPublished() && r.row.Artifact == a.Name && r.row.Version == a.Version && !r.state.Ended() {
			t.abortRollout(r, r.row)
		}
	}
}

func (t *tx) isWithdrawn(name, version string) bool {
	return t.get(withdrawnKey(name, version), &api.Artifact{})
}

// IsWithdrawn reports whether a version was published and then withdrawn.
func (m *Machine) IsWithdrawn(name, version string) bool {
	return m.read(withdrawnKey(name, version), &api.Artifact{})
}

// WithdrawnArtifacts returns the withdrawn versions, as they were published.
func (m *Machine) WithdrawnArtifacts() (all []api.Artifact) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return nil
	}
	prefix := metaKey("withdrawn\x00")
	m.fail(scanRows(m.db, prefix, prefixEnd(prefix), func(_, value []byte) (bool, error) {
		all = append(all, api.Artifact{})
		return true, unmarshal(value, &all[len(all)-1])
	}))
	return all
}

// WithdrawnVersionError returns the error for an attempt to publish a withdrawn version again.
func WithdrawnVersionError(name, version string) *api.Error {
	return api.Errorf(api.CodeConflict, "%s %s was withdrawn, and its name stays used", name, version).WithHint("use a new version")
}

// NewRoleUpdate returns the entry that replaces the signed metadata file of one role: the role targets or a delegated
// role. The caller adds the metadata that nodes sign.
func NewRoleUpdate(role string, req api.RoleUpdate) PutTrust {
	if role == RoleTargets {
		return NewTrust(api.TrustUpdate{Targets: req.Targets})
	}
	return NewTrust(api.TrustUpdate{Roles: map[string][]byte{role: req.Targets}})
}
