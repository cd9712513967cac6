package signing

import (
	"slices"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/trust"
	"redflag/trust/internal/extras"
)

// Lifetimes of metadata signed by the offline keys. While a role signs only patch sets, targets last as long as the
// root instead, and RenewTopLevel signs both for 400 days.
const (
	RootLifetime    = 365 * 24 * time.Hour
	TargetsLifetime = 90 * 24 * time.Hour
)

// yearlyLifetime leaves a whole year between a renewal and the first warning, which comes 30 days before the end.
const yearlyLifetime = 400 * 24 * time.Hour

// RenewTopLevel stages the current root and targets with new expiries.
func (r *Repository) RenewTopLevel(now time.Time) (Staged, error) {
	targets, err := trust.Parse[metadata.TargetsType](r.targets)
	if err != nil {
		return Staged{}, err
	}
	lifetime := RootLifetime
	if servesPolicy(&targets.Signed) {
		lifetime = yearlyLifetime
	}
	root, err := r.nextRoot(RootChange{}, now, lifetime)
	if err != nil {
		return Staged{}, err
	}
	return r.renew(Staged{Root: root}, now, nil)
}

// servesPolicy reports whether targets delegates to a role that signs only patch sets. Its timer cannot renew targets.
func servesPolicy(targets *metadata.TargetsType) bool {
	return targets.Delegations != nil &&
		slices.ContainsFunc(targets.Delegations.Roles, func(role metadata.DelegatedRole) bool { return extras.PatchSetsOnly(&role) })
}

// setExpiry sets the end of the metadata of targets or of a delegated role, which is signed at now under root.
func setExpiry(role string, m *metadata.TargetsType, root []byte, now time.Time) error {
	m.Expires = expiry(now, TargetsLifetime)
	if role != metadata.TARGETS || !servesPolicy(m) {
		return nil
	}
	rootEnds, err := trust.ExpiryOf(metadata.ROOT, root)
	if err != nil {
		return err
	}
	m.Expires = expiryNotBefore(rootEnds, now, TargetsLifetime)
	return nil
}

// expiryNotBefore is expiry, or end if that is later. An end that was signed with a wrong clock is cut to yearlyLifetime.
func expiryNotBefore(end, now time.Time, lifetime time.Duration) time.Time {
	left := end.Sub(now.Truncate(time.Second))
	return expiry(now, max(lifetime, min(left, yearlyLifetime)))
}

// expiry returns the end of a lifetime in whole seconds of UTC, as TUF requires.
func expiry(now time.Time, lifetime time.Duration) time.Time {
	return now.UTC().Truncate(time.Second).Add(lifetime)
}
