package metadata

import (
	"cmp"
	"maps"
	"sync"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/footprint"
)

// constraints caches what is signed about all versions, because many polls can ask for them.
type constraints struct {
	mu       sync.Mutex
	versions map[string]int64            // of the metadata that was read
	byPath   map[string]api.TargetCustom // replaced, never changed
}

// Constraints returns the machines for which a version is signed, or nil for all.
func (md *Metadata) Constraints(name, version string) *api.TargetFor {
	return md.signed()[api.TargetPath(name, version)].For
}

// IsPlainFile reports whether agents install a version as the very file that they download: it is neither compressed
// nor an archive.
func (md *Metadata) IsPlainFile(name, version string) bool {
	target, ok := md.signed()[api.TargetPath(name, version)]
	return ok && footprint.IsPlainFile(target.Coding, target.Install)
}

// IsDeb reports whether a version is a Debian package. Without a version, any of the artifact may be meant.
func (md *Metadata) IsDeb(artifact, version string) bool {
	if version != "" {
		return md.signed()[api.TargetPath(artifact, version)].Install.Kind() == api.InstallDeb
	}
	for _, target := range md.signed() {
		if target.Name == artifact && target.Install.Kind() == api.InstallDeb {
			return true
		}
	}
	return false
}

// Reboots says whether a command restarts its machine. Without a version, any of the artifact may be meant.
func (md *Metadata) Reboots(kind api.Kind, artifact, version string) api.RebootPolicy {
	switch {
	case kind == api.KindReboot:
		return api.RebootAlways
	case !kind.ChangesMachine():
		return api.RebootNever
	case version != "":
		return rebootsOf(md.signed()[api.TargetPath(artifact, version)].Install)
	}
	for _, target := range md.signed() {
		if target.Name == artifact && rebootsOf(target.Install) != api.RebootNever {
			return api.RebootIfNeeded
		}
	}
	return api.RebootNever
}

func rebootsOf(how *api.Install) api.RebootPolicy {
	switch {
	case how == nil:
		return api.RebootNever
	case how.Kind().UsesSlots():
		return api.RebootAlways
	case how.Kind() == api.InstallModule:
		return api.RebootIfNeeded
	}
	return cmp.Or(how.Reboot, api.RebootNever)
}

func (md *Metadata) signed() map[string]api.TargetCustom {
	c := &md.constraints
	c.mu.Lock()
	defer c.mu.Unlock()
	if versions := md.replica.State().TrustVersions(); !maps.Equal(versions, c.versions) {
		c.versions, c.byPath = versions, map[string]api.TargetCustom{}
		for _, target := range md.SignedVersions() {
			c.byPath[api.TargetPath(target.Name, target.Version)] = target
		}
	}
	return c.byPath
}

// SignedVersions returns the versions that the delegated roles have signed, followed by those of the targets role.
func (md *Metadata) SignedVersions() (all []api.TargetCustom) {
	for _, role := range append(md.Delegated(), state.RoleTargets) {
		file, _ := md.Current(role)
		all = append(all, state.SignedVersions(file)...)
	}
	return all
}
