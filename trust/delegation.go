package trust

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"redflag/trust/internal/extras"

	"github.com/theupdateframework/go-tuf/v2/metadata"
)

// RoleTargets is the top-level role whose keys sign what may be installed, and
// delegate paths to other roles.
const RoleTargets = metadata.TARGETS

// Limits of the delegations in a targets file.
const (
	MaxDelegations = 64
	MaxPatterns    = 32 // per role
)

// Delegation is a role with its own keys that may sign the targets at some paths.
type Delegation struct {
	Role      string
	Keys      []string // key ids
	Threshold int
	Paths     []string // patterns such as app/*
	// PatchSetsOnly limits the role to patch sets with api.Install.Confined.
	PatchSetsOnly bool
}

// Role names are part of file names, and on Windows and macOS these are not
// case-sensitive. A pattern has the form of api.TargetPath.
var (
	validRole    = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,63}$`)
	validPattern = regexp.MustCompile(`^[A-Za-z0-9._*?+-]{1,128}/[A-Za-z0-9._*?~+-]{1,256}$`)
)

// CheckRole returns an ErrMalformed error if a delegated role cannot have this
// name.
func CheckRole(name string) error {
	if !validRole.MatchString(name) || slices.Contains(metadata.TOP_LEVEL_ROLE_NAMES[:], name) {
		return fmt.Errorf("role %.80q: %w: use lower-case letters, digits, - and _, and none of root, targets, snapshot and timestamp", name, ErrMalformed)
	}
	return nil
}

// CheckPattern returns an ErrMalformed error for a pattern that cannot match a
// target, or that would match differently on another operating system.
func CheckPattern(pattern string) error {
	if !validPattern.MatchString(pattern) {
		return fmt.Errorf("pattern %.80q: %w: use NAME/VERSION with * and ?, such as app/*", pattern, ErrMalformed)
	}
	return nil
}

// Delegations returns the delegations in targets metadata, in the order in which
// agents consult them. It does not verify the metadata.
func Delegations(targets []byte) ([]Delegation, error) {
	m, err := Parse[metadata.TargetsType](targets)
	if err != nil || m.Signed.Delegations == nil {
		return nil, err
	}
	var out []Delegation
	for _, r := range m.Signed.Delegations.Roles {
		out = append(out, Delegation{Role: r.Name, Keys: r.KeyIDs, Threshold: r.Threshold, Paths: r.Paths, PatchSetsOnly: extras.PatchSetsOnly(&r)})
	}
	return out, nil
}

// CheckDelegated verifies the metadata of a delegated role, like CheckTargets. The
// caller must have verified targets. They must delegate to the role's keys, and
// each path in the file must belong to this role: of several matching patterns the
// first one counts. A delegated role must not delegate further, and must keep to the
// limit of its delegation.
func CheckDelegated(targets []byte, role string, file []byte, now time.Time) (TargetsSummary, error) {
	delegator, err := Parse[metadata.TargetsType](targets)
	if err != nil {
		return TargetsSummary{}, err
	}
	m, err := Parse[metadata.TargetsType](file)
	if err != nil {
		return TargetsSummary{}, fmt.Errorf("role %s: %w", role, err)
	}
	err = recoverPanic(func() error { return delegator.VerifyDelegate(role, m) })
	if err != nil {
		return TargetsSummary{}, fmt.Errorf("role %s: %w", role, classify(err, ErrSignature))
	}
	if err := checkExpiry(role, m.Signed.Expires, now); err != nil {
		return TargetsSummary{}, err
	}
	if m.Signed.Delegations != nil {
		return TargetsSummary{}, fmt.Errorf("role %s: %w: it delegates further", role, ErrMalformed)
	}
	d := delegator.Signed.Delegations
	for _, path := range slices.AppendSeq(extras.Withdrawn(&m.Signed), maps.Keys(m.Signed.Targets)) {
		if ownerOf(d, path) != role {
			return TargetsSummary{}, fmt.Errorf("role %s: %w: it may not sign %.300q, only %s", role, ErrSignature, path, pathsOf(d, role))
		}
	}
	for path, file := range m.Signed.Targets { // also withdrawn ones, because an agent that awaits its update may not know withdrawals
		t, err := targetOf(path, file)
		if err == nil {
			err = checkLimit(d, role, &t)
		}
		if err != nil {
			return TargetsSummary{}, err
		}
	}
	return summarise(&m.Signed, extras.Withdrawn(&delegator.Signed))
}

// ownerOf returns the role that may sign a path, or "".
func ownerOf(d *metadata.Delegations, path string) string {
	if roles := d.GetRolesForTarget(path); len(roles) > 0 {
		return roles[0].Name
	}
	return ""
}

func pathsOf(d *metadata.Delegations, role string) string {
	for _, r := range d.Roles {
		if r.Name == role {
			return strings.Join(r.Paths, ", ")
		}
	}
	return "nothing"
}
