package signing

import (
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/trust/internal/extras"
)

// Amendment is a change of a role's metadata that publishes nothing.
type Amendment struct {
	// Withdraw has the paths of versions: of the role itself or, for targets, of any role. The deltas to them go too.
	// Those from them stay, because machines that have such a version need a later one.
	Withdraw []string
	// Policy is the name of a standing policy that has dealt with Date, or empty.
	Policy, Date string
}

// Amend returns the next metadata of the targets role or of a delegated one. It is like AddTargets in all else.
func (r *Repository) Amend(role string, current []byte, a Amendment, now time.Time) ([]byte, error) {
	d, err := r.roleOf(role)
	if err != nil {
		return nil, err
	}
	m, _, err := d.latest(current)
	if err != nil {
		return nil, fmt.Errorf("amend %s: %w", role, err)
	}
	paths := map[string]bool{}
	for _, path := range a.Withdraw {
		paths[path] = true
	}
	maps.DeleteFunc(m.Signed.Targets, func(path string, _ *metadata.TargetFiles) bool {
		version, _, _ := strings.Cut(path, "~") // see api.DeltaPath
		return paths[version]
	})
	extras.Withdraw(&m.Signed, a.Withdraw)
	if a.Policy != "" {
		extras.SetPolicy(&m.Signed, a.Policy, a.Date)
	}
	return r.signNext(d, m, now)
}
