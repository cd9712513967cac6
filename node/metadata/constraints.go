package metadata

import (
	"maps"
	"sync"

	"redflag/api"
	"redflag/consensus/state"
)

// constraints caches the signed constraints of all versions, because many polls can ask for them.
type constraints struct {
	mu       sync.Mutex
	versions map[string]int64 // of the metadata that was read
	byPath   map[string]*api.TargetFor
}

// Constraints returns the machines for which a version is signed, or nil for all.
func (md *Metadata) Constraints(name, version string) *api.TargetFor {
	c := &md.constraints
	c.mu.Lock()
	defer c.mu.Unlock()
	if versions := md.replica.State().TrustVersions(); !maps.Equal(versions, c.versions) {
		c.versions, c.byPath = versions, map[string]*api.TargetFor{}
		for _, target := range md.SignedVersions() {
			c.byPath[api.TargetPath(target.Name, target.Version)] = target.For
		}
	}
	return c.byPath[api.TargetPath(name, version)]
}

// SignedVersions returns the versions that the delegated roles have signed, followed by those of the targets role.
func (md *Metadata) SignedVersions() (all []api.TargetCustom) {
	for _, role := range append(md.Delegated(), state.RoleTargets) {
		file, _ := md.Current(role)
		all = append(all, state.SignedVersions(file)...)
	}
	return all
}
