package compliance

import (
	"slices"
	"time"
)

// ownedSince returns the machines of one ID without their past under an earlier owner. An update that was missing at the
// handover keeps its age, so that an overdue machine stays overdue.
func ownedSince(all []machine, handover time.Time) (own []machine) {
	for _, m := range all {
		if !m.RevokedAt.IsZero() && m.RevokedAt.Before(handover) {
			continue
		}
		if m.EnrolledAt.Before(handover) {
			m.Agent = new(*m.Agent)
			m.EnrolledAt = handover
			m.gaps = slices.DeleteFunc(slices.Clone(m.gaps), func(g gap) bool { return g.Until != 0 && g.Until <= handover.Unix() })
		}
		own = append(own, m)
	}
	return own
}
