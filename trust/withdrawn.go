package trust

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/trust/internal/extras"
)

// CheckWithdrawn returns an ErrUnknownTarget error if the metadata that a Verifier has stored in dir says that the
// version at path was withdrawn. It fetches nothing, so a node cannot hide a withdrawal that the machine has seen.
func CheckWithdrawn(dir, path string) error {
	signer := storedTargets(dir, metadata.TARGETS)
	if signer.Targets[path] == nil && signer.Delegations != nil && !slices.Contains(extras.Withdrawn(signer), path) {
		signer = storedTargets(dir, ownerOf(signer.Delegations, path))
	}
	if slices.Contains(extras.Withdrawn(signer), path) {
		return fmt.Errorf("%w: %s was withdrawn", ErrUnknownTarget, path)
	}
	return nil
}

// storedTargets returns the stored metadata of a role, which is empty if there is none.
func storedTargets(dir, role string) *metadata.TargetsType {
	if data, err := os.ReadFile(filepath.Join(dir, fileOf(role))); err == nil {
		if m, err := Parse[metadata.TargetsType](data); err == nil {
			return &m.Signed
		}
	}
	return &metadata.TargetsType{}
}
