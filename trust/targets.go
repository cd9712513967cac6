package trust

import (
	"fmt"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"
)

// TargetsSummary is the content of verified targets metadata.
type TargetsSummary struct {
	Version int64
	Expires time.Time
	Targets map[string]Target // by path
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
	return summarise(&m.Signed)
}

func summarise(signed *metadata.TargetsType) (TargetsSummary, error) {
	s := TargetsSummary{Version: signed.Version, Expires: signed.Expires, Targets: make(map[string]Target, len(signed.Targets))}
	for path, file := range signed.Targets {
		t, err := targetOf(path, file)
		if err != nil {
			return TargetsSummary{}, err
		}
		s.Targets[path] = t
	}
	return s, nil
}
