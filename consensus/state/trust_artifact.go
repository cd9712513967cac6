package state

import (
	"cmp"
	"slices"

	"redflag/api"
)

// PublishArtifact adds a version of an artifact, together with the signed metadata that lists it. If the version
// exists with another hash, that is a conflict. If it exists with the same hash, only new deltas are added. The
// metadata is then stored if it has the next version number; otherwise the entry is ignored as a repeat.
type PublishArtifact struct {
	Artifact  api.Artifact `cbor:"1,keyasint"` // PublishedAt is ignored
	Targets   Metadata     `cbor:"2,keyasint"`
	Snapshot  Metadata     `cbor:"3,keyasint"`
	Timestamp Metadata     `cbor:"4,keyasint"`
	// Role is the delegated role that signed Targets; empty for the top-level role.
	Role string `cbor:"5,keyasint,omitempty"`
}

func (PublishArtifact) entryType() EntryType { return TypePublishArtifact }

func (e PublishArtifact) apply(t *tx) []*api.Error { return singleResult(e.publish(t)) }

func (e PublishArtifact) publish(t *tx) *api.Error {
	if err := e.validate(); err != nil {
		return err
	}
	withdraws := slices.Contains(withdrawnPaths(e.Targets.Bytes), api.TargetPath(e.Artifact.Name, e.Artifact.Version))
	if withdraws || t.isWithdrawn(e.Artifact.Name, e.Artifact.Version) {
		return WithdrawnVersionError(e.Artifact.Name, e.Artifact.Version)
	}
	key := artifactKey(e.Artifact.Name, e.Artifact.Version)
	var have api.Artifact
	if t.get(key, &have) {
		if have.SHA256 != e.Artifact.SHA256 {
			return api.Errorf(api.CodeConflict, "%s %s is already published with other content", e.Artifact.Name, e.Artifact.Version).
				WithHint("publish it as another version")
		}
		if current := t.trustVersions()[e.role()]; e.Targets.Version <= current || e.Targets.Version > max(current+1, t.lastRestore().MinVersion) {
			return nil
		}
		if err := e.putMetadata(t); err != nil {
			return err
		}
		e.addDeltas(t, key, have)
		return nil
	}
	if err := e.putMetadata(t); err != nil {
		return err
	}
	a := e.Artifact
	a.PublishedAt = t.now
	t.put(key, a)
	t.notePublishedSet(&a)
	return nil
}

// addDeltas adds the deltas that the existing artifact does not have yet.
func (e PublishArtifact) addDeltas(t *tx, key []byte, have api.Artifact) {
	known := len(have.Deltas)
	for _, d := range e.Artifact.Deltas {
		if len(have.Deltas) < maxDeltas && !slices.ContainsFunc(have.Deltas, func(o api.Delta) bool { return o.FromSHA256 == d.FromSHA256 }) {
			have.Deltas = append(have.Deltas, d)
		}
	}
	if len(have.Deltas) > known {
		t.put(key, have)
	}
}

func (e PublishArtifact) role() string { return cmp.Or(e.Role, RoleTargets) }

func (e PublishArtifact) putMetadata(t *tx) *api.Error {
	return t.putTrust([]roleFile{{e.role(), e.Targets}, {RoleSnapshot, e.Snapshot}, {RoleTimestamp, e.Timestamp}})
}

func (e PublishArtifact) validate() *api.Error {
	a := &e.Artifact
	if e.Role != "" {
		if err := checkDelegatedRoleName(e.Role); err != nil {
			return err
		}
	}
	if err := checkID("artifact", a.Name); err != nil {
		return toAPIError(err)
	}
	if err := checkID("version", a.Version); err != nil {
		return toAPIError(err)
	}
	if !api.ValidSHA256(a.SHA256) {
		return api.Errorf(api.CodeInvalid, "artifact hash is not a SHA-256 in lower-case hex")
	}
	if a.Length < 0 {
		return api.Errorf(api.CodeInvalid, "artifact length %d is negative", a.Length)
	}
	if len(a.Deltas) > maxDeltas {
		return api.Errorf(api.CodeInvalid, "%d deltas are too many", len(a.Deltas))
	}
	return nil
}
