package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/node/events"
)

// nextRenewal says what a person has to renew first, and how. ends has at least the cluster's CA, and lacks
// credentials until their last week.
func nextRenewal(ends []expiry, operators []api.Operator) string {
	ends = slices.DeleteFunc(slices.Clone(ends), func(e expiry) bool { return e.automatic })
	for _, op := range operators {
		if needsRenewing(&op) {
			ends = append(ends, expiry{what: "the credential of " + op.ID, advice: events.CredentialAdvice(&op), at: op.ExpiresAt})
		}
	}
	first := slices.MinFunc(ends, func(a, b expiry) int { return a.at.Compare(b.at) })
	if first.kind == events.ExpiringMetadata && (first.name == "root" || first.name == "targets") {
		return fmt.Sprintf("renew your keys before %s, on the computer that has them: redflag keys renew", first.at.Format(time.DateOnly))
	}
	usualWay, _, _ := strings.Cut(first.advice, "; ")
	return fmt.Sprintf("%s expires first, on %s; %s", first.what, first.at.Format(time.DateOnly), usualWay)
}

// needsRenewing reports whether a credential is meant to outlast its end.
func needsRenewing(op *api.Operator) bool {
	return op.RevokedAt.IsZero() && op.ExpiresAt.Sub(op.CreatedAt) >= 28*day
}

func (mon *Monitor) operators() (all []api.Operator) {
	for _, op := range mon.replica.State().Operators() {
		all = append(all, op.Operator)
	}
	return all
}
