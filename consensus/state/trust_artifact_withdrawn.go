package state

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"redflag/api"
	"redflag/internal/wire/protocol"
)

// A withdrawal has no entry of its own. It is part of the signed metadata of a role, so it takes effect however that
// file arrives: alone, with a publication, or again after a restore.

// LevelWithdrawals is the level from which nodes follow the withdrawals and the limits of roles in signed metadata.
const LevelWithdrawals = protocol.LevelWithdrawals

// fieldWithdrawn is the field of targets metadata that lists the paths of withdrawn versions.
const fieldWithdrawn = "x-redflag-withdrawn"

// withdrawnKey is the key of the row of an artifact after its withdrawal.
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
	var signed map[string]json.RawMessage // a struct would also match the name in another case, which agents ignore
	if json.Unmarshal(file, &envelope) != nil || json.Unmarshal(envelope.Signed, &signed) != nil || json.Unmarshal(signed[fieldWithdrawn], &paths) != nil {
		return nil
	}
	return paths
}

// withdrawSigned withdraws the published versions that the new file of a role withdraws. The targets role can withdraw
// any version, and a delegated role only those that no other role has signed.
func (t *tx) withdrawSigned(f roleFile) {
	if !t.hasLevel(LevelWithdrawals) || !listsVersions(f.role) {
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

// listsVersions reports whether a role is targets or a delegated one.
func listsVersions(role string) bool {
	return role != RoleRoot && role != RoleSnapshot && role != RoleTimestamp
}

// signedByOthers returns the paths of the versions in the current files of all roles but one.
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

// withdrawVersion unpublishes a version, and aborts all rollouts and assignments that would install it. The aborted
// assignments are kept, because a rollback needs them to find the machines and their previous version.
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

// StaysUsed returns the error for an attempt to publish a withdrawn version again.
func StaysUsed(name, version string) *api.Error {
	return api.Errorf(api.CodeConflict, "%s %s was withdrawn, and its name stays used", name, version).WithHint("use a new version")
}

// NewRoleUpdate returns the change that replaces the file of the targets role or of a delegated one, without the part
// that nodes sign.
func NewRoleUpdate(role string, req api.RoleUpdate) PutTrust {
	if role == RoleTargets {
		return NewTrust(api.TrustUpdate{Targets: req.Targets})
	}
	return NewTrust(api.TrustUpdate{Roles: map[string][]byte{role: req.Targets}})
}
