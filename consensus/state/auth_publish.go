package state

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"redflag/api"
)

// An operator with a scope publishes with a delegated key, and only for machines in that scope. A publication
// replaces the role's whole metadata file, so every version that changes in that file must be limited to the scope.

// isSignedForScope reports whether an artifact version is limited to the machines of an operator's scope. The limit
// consists of labels in the version's signed metadata, which cannot name regions or agents. So if the scope names
// regions or agents, every agent that now has the signed labels must be in the scope.
func (x *index) isSignedForScope(version *api.TargetCustom, scope *api.Selector) bool {
	if version == nil || version.For == nil || len(version.For.Labels) == 0 {
		return false
	}
	signed := api.Selector{Labels: version.For.Labels}
	if scope.Contains(signed) {
		return true
	}
	labels := api.Selector{All: true, Labels: scope.Labels}
	agents := x.selectAgents(signed)
	return labels.Contains(signed) && !agents.IsEmpty() && agents.AndCardinality(x.selectAgents(*scope)) == agents.GetCardinality()
}

// checkPublication refuses a publication that affects machines outside of a scope. current is the metadata file that
// the publication replaces.
func (x *index) checkPublication(req *api.PublishRequest, current []byte, scope *api.Selector) *api.Error {
	if req.Role == "" || req.Name == api.PatchesArtifact {
		return api.Errorf(api.CodeDenied, "an operator with a scope publishes only with a delegated key, and no patch sets").
			WithHint("pass --role; an admin creates one with redflag keys delegate")
	}
	var before, after signedTargets
	_ = json.Unmarshal(current, &before) // a signing role that has no metadata file yet lists no versions
	err := json.Unmarshal(req.Targets, &after)
	if err != nil || !x.isSignedForScope(after.versionAt(api.TargetPath(req.Name, req.Version)), scope) {
		return api.Errorf(api.CodeDenied, "%s %s is not signed only for machines of your scope, %s", req.Name, req.Version, scope).
			WithHint("publish it with --label KEY=VALUE for each label of the scope, so that no other machine fits")
	}
	beyond := api.Errorf(api.CodeDenied, "the metadata of the role %s also withdraws versions, or changes some outside of your scope", req.Role).
		WithHint("ask an operator without a scope")
	if !slices.Equal(distinctValues(withdrawnPaths(current)), distinctValues(withdrawnPaths(req.Targets))) {
		return beyond
	}
	for _, path := range changedTargets(current, req.Targets) {
		for _, file := range []*signedTargets{&before, &after} {
			if _, listed := file.Signed.Targets[path]; listed && !x.isSignedForScope(file.versionAt(path), scope) {
				return beyond
			}
		}
	}
	return nil
}

// versionAt returns the artifact version at a target path. For the path of a delta, it returns the version that the
// delta produces. For any other path it returns nil.
func (s *signedTargets) versionAt(path string) *api.TargetCustom {
	c := s.Signed.Targets[path].Custom
	if c == nil {
		return nil
	}
	version := api.TargetPath(c.Name, c.Version)
	isDelta := c.Coding != nil && c.Coding.From != nil && path == api.DeltaPath(c.Name, c.Version, c.Coding.From.SHA256)
	if path != version && !isDelta {
		return nil
	}
	return s.Signed.Targets[version].Custom
}

// changedTargets returns the target paths that differ between two metadata files. It also compares fields that this
// version of RedFlag does not know.
func changedTargets(before, after []byte) []string {
	read := func(file []byte) map[string]any {
		var all struct {
			Signed struct {
				Targets map[string]any `json:"targets"`
			} `json:"signed"`
		}
		_ = json.Unmarshal(file, &all) // a signing role that has no metadata file yet lists no versions
		return all.Signed.Targets
	}
	a := read(before)
	b := read(after)
	paths := distinctValues(slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b)))
	return slices.DeleteFunc(paths, func(path string) bool { return reflect.DeepEqual(a[path], b[path]) })
}

// isPublicationInScope reports whether a publication affects only machines in a scope. A nil scope means all
// machines.
func (t *tx) isPublicationInScope(req *api.PublishRequest, scope *api.Selector) bool {
	if scope == nil {
		return true
	}
	name := roleFile{role: req.Role}.name(t.trustVersions()[req.Role])
	var current []byte
	t.fail(viewRow(t.batch, idKey(keyTrustFile, name), func(file []byte) error {
		current = slices.Clone(file)
		return nil
	}))
	return t.machine.index.checkPublication(req, current, scope) == nil
}

// CheckPublication refuses a publication that affects machines outside of a scope. A nil scope means all machines.
func (m *Machine) CheckPublication(req *api.PublishRequest, scope *api.Selector) *api.Error {
	if scope == nil {
		return nil
	}
	current, _ := m.TrustFile(roleFile{role: req.Role}.name(m.TrustVersions()[req.Role]))
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.checkPublication(req, current, scope)
}

// IsSignedForScope reports whether the labels in an artifact version's signed metadata limit the version to the
// machines of an operator's scope. A nil scope means all machines.
func (m *Machine) IsSignedForScope(version *api.TargetCustom, scope *api.Selector) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return scope == nil || m.index.isSignedForScope(version, scope)
}
