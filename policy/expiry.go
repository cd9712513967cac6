package policy

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"redflag/api"
	"redflag/trust"
)

// signatureNotice and credentialNotice are how long before their expiry runs begin to fail. Nodes warn as early.
const (
	signatureNotice  = 30 * day
	credentialNotice = 7 * day
)

const yearlyRenewal = "on the computer with the signing keys: redflag keys renew"

// Expiring returns an error for each signature and credential that only a person can renew, and that expires soon.
// fatal is the one of them because of which no policy can work any more, or nil.
func (r *Runner) Expiring(ctx context.Context) (problems []error, fatal error) {
	return r.expiring(ctx, r.Keys.Repo.Root(), r.Keys.Repo.Targets())
}

func (r *Runner) expiring(ctx context.Context, root, targets []byte) (problems []error, fatal error) {
	note := func(what string, at time.Time, notice time.Duration, next string) {
		left := time.Until(at)
		if at.IsZero() || left >= notice {
			return
		}
		verb := "expires"
		if left <= 0 {
			verb = "has expired"
		}
		problem := fmt.Errorf("%s %s on %s, and no policy works without it\n  next: %s", what, verb, at.UTC().Format(time.DateOnly), next)
		problems = append(problems, problem)
		if left <= 0 {
			fatal = cmp.Or(fatal, problem)
		}
	}
	roles, err := trust.Roles(root, targets)
	if err != nil {
		return []error{err}, err
	}
	for _, role := range roles { // only root and targets have an expiry here
		note("the signed "+role.Role+" metadata", role.Expires, signatureNotice, yearlyRenewal)
	}
	if r.Keys == nil { // a preview without the timer's key has a person's credential, which no run needs
		return problems, fatal
	}
	self, err := get[api.Whoami](ctx, r.Client, "/v1/operators/self")
	if err != nil {
		return append(problems, err), err
	}
	if self.Role.Rank() < api.OperatorRuns.Rank() || self.Scope != nil {
		denied := api.Errorf(api.CodeDenied, "the credential of %s may not publish", self.ID).WithHint("use one with the role operator, and without a scope")
		return append(problems, denied), denied
	}
	next := "if it was created for a year, " + yearlyRenewal + "; otherwise " + self.RenewCommand() + " --ttl 1y, and replace the file on this machine"
	note("the credential of "+self.ID, self.ExpiresAt, credentialNotice, next)
	return problems, fatal
}
