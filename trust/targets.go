package trust

import (
	"fmt"
	"slices"
	"time"

	"redflag/api"
	"redflag/trust/internal/extras"

	"github.com/theupdateframework/go-tuf/v2/metadata"
)

// TargetsSummary is the content of verified targets metadata.
type TargetsSummary struct {
	Version int64
	Expires time.Time
	Targets map[string]Target // by path
	// Withdrawn has the paths of the versions that this role or the targets role has withdrawn, sorted. None of
	// them is in Targets.
	Withdrawn []string
	// Policies has the last date that each standing policy has dealt with, by its name.
	Policies map[string]string
}

// CheckTargets verifies targets metadata and returns its content: root must trust
// its signers, neither file may have expired at now, and every target must have
// a valid name, length and hash. A zero now skips the expiry. The caller must compare the
// version with the current one. A later version may have signed targets that this one
// cannot install: call Target.Validate before acting on one.
func CheckTargets(root, targets []byte, now time.Time) (TargetsSummary, error) {
	set, err := openRoot(root)
	if err != nil {
		return TargetsSummary{}, err
	}
	m, err := Parse[metadata.TargetsType](targets)
	if err != nil {
		return TargetsSummary{}, err
	}
	err = recoverPanic(func() error { return set.Root.VerifyDelegate(metadata.TARGETS, m) })
	if err != nil {
		return TargetsSummary{}, fmt.Errorf("targets: %w", classify(err, ErrMalformed))
	}
	if err := checkExpiry(metadata.ROOT, set.Root.Signed.Expires, now); err != nil {
		return TargetsSummary{}, err
	}
	if err := checkExpiry(metadata.TARGETS, m.Signed.Expires, now); err != nil {
		return TargetsSummary{}, err
	}
	return summarise(&m.Signed, nil)
}

// summarise returns the content of a file. above has the paths that the targets role has withdrawn.
func summarise(signed *metadata.TargetsType, above []string) (TargetsSummary, error) {
	s := TargetsSummary{Version: signed.Version, Expires: signed.Expires, Targets: make(map[string]Target, len(signed.Targets))}
	s.Withdrawn, s.Policies = slices.Sorted(slices.Values(append(extras.Withdrawn(signed), above...))), extras.Policies(signed)
	for path, file := range signed.Targets {
		t, err := targetOf(path, file)
		if err != nil {
			return TargetsSummary{}, err
		}
		if _, withdrawn := slices.BinarySearch(s.Withdrawn, api.TargetPath(t.Custom.Name, t.Custom.Version)); !withdrawn {
			s.Targets[path] = t
		}
	}
	return s, nil
}

// The log of a cluster carries a role's file twice, once in base64 inside the operator's signed request. That, and not
// MaxTargetsLength, limits what can be published.
const (
	fullTargets    = 1 << 20 // bytes
	crowdedTargets = fullTargets / 4 * 3
)

// CheckRoom returns an error with a hint if a role's file of this many bytes will soon have no room for more versions.
func CheckRoom(role string, length int) *api.Error {
	if length < crowdedTargets {
		return nil
	}
	return api.Errorf(api.CodeTooLarge, "the signed %s metadata is %d %% full, and then takes no more versions", role, min(100, 100*length/fullTargets)).
		WithHint("withdraw old versions: redflag artifacts withdraw NAME VERSION")
}
