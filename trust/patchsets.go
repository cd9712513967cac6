package trust

import (
	"fmt"
	"slices"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/trust/internal/extras"
)

// patchSetFile is the file name with which patch sets are published. Agents keep files of their own beside it.
const patchSetFile = "patches.json"

// signsOnlyPatchSets reports whether the delegation of a role has that limit.
func signsOnlyPatchSets(d *metadata.Delegations, role string) bool {
	return d != nil && slices.ContainsFunc(d.Roles, func(r metadata.DelegatedRole) bool { return r.Name == role && extras.PatchSetsOnly(&r) })
}

// checkLimit returns an ErrSignature error if a role may sign only patch sets, and t could do more than choose among
// the packages that a machine verifies itself. Agents, nodes and signers all decide that here.
func checkLimit(d *metadata.Delegations, role string, t *Target) error {
	if !signsOnlyPatchSets(d, role) {
		return nil
	}
	if wrong := beyondPatchSet(t); wrong != "" {
		return fmt.Errorf("role %s: %w: it may sign only patch sets, and %.300s %s", role, ErrSignature, t.Path, wrong)
	}
	return nil
}

// beyondPatchSet says what makes a target more than a confined patch set, or returns "".
func beyondPatchSet(t *Target) string {
	c := &t.Custom
	if kind := c.Install.Kind(); kind != api.InstallPatches {
		return fmt.Sprintf("is of type %.40s", kind)
	}
	length, _ := t.Content()
	switch order, err := CompareVersions(c.Version, "0"); {
	case c.Name != api.PatchesArtifact:
		return "would replace another artifact"
	case c.FileName != patchSetFile:
		return "has another file name than " + patchSetFile
	case err != nil || order <= 0: // what agents keep for a rollback has a version below 0, and may downgrade packages
		return "has a version that agents reserve"
	case c.Coding != nil && c.Coding.Method != api.CodingZstd:
		return "is a delta"
	case max(length, t.Length) > api.MaxPatchSet:
		return "is too large"
	case !c.Install.Confined:
		return "is not confined to signed packages"
	}
	if err := c.Install.Validate(); err != nil {
		return "is refused: " + err.Error()
	}
	return ""
}

// checkSigner applies the limit of the role that was responsible for a target in a look-up. It also covers the roles to
// which that one has delegated.
func (s *session) checkSigner(t *Target) error {
	top := &s.up.GetTrustedMetadataSet().Targets[metadata.TARGETS].Signed
	if top.Targets[t.Path] != nil || top.Delegations == nil {
		return nil
	}
	return checkLimit(top.Delegations, ownerOf(top.Delegations, t.Path), t)
}
