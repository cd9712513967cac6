package login

import (
	"time"

	"redflag/api"
	"redflag/internal/oidc/idtoken"
)

// providerSkew is how far the clocks of a provider's servers may differ from each other.
const providerSkew = 10 * time.Second

// checkUnlock refuses a token unless the person with this subject has authenticated during the sign-in, which has lasted
// for elapsed. It compares two times of the provider, so this computer's clock may be wrong.
func checkUnlock(token *idtoken.Token, subject string, elapsed time.Duration) error {
	authenticated := token.Time("auth_time")
	switch {
	case token.Subject() != subject:
		return api.Errorf(api.CodeDenied, "the dashboard stays locked: you have signed in with another account than the one that started it").WithHint("sign in with the account that started the dashboard; to change accounts, run redflag logout and start redflag dashboard again")
	case authenticated.IsZero():
		return api.Errorf(api.CodeDenied, "cannot unlock the dashboard: unlocking requires that you enter your password again, and the identity provider does not say whether you did").
			WithHint("to continue now, start redflag dashboard again; to make unlocking work in future, ask the identity provider's admin to add the claim auth_time to ID tokens")
	case token.Time("iat").Sub(authenticated) > elapsed+providerSkew:
		return api.Errorf(api.CodeDenied, "cannot unlock the dashboard: the identity provider has not asked for your password again, which unlocking requires").
			WithHint("sign out at the identity provider and try again, or start redflag dashboard again")
	}
	return nil
}
