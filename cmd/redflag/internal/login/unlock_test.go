package login

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/oidc/idtoken"
	"redflag/internal/testing/testissuer"
)

func TestUnlockNeedsAFreshSignIn(t *testing.T) {
	t.Parallel()
	provider := testissuer.New(t, "https://login.example.org")
	issued := time.Now().Add(-5 * time.Minute) // the provider's clock is behind
	unlock := func(subject string, authTime any) error {
		token, err := idtoken.Parse(provider.Token(issued, testissuer.Claims{"sub": subject, "auth_time": authTime}))
		require.NoError(t, err)
		return checkUnlock(token, "anna", time.Minute)
	}
	require.NoError(t, unlock("anna", issued.Unix()-50))
	require.ErrorContains(t, unlock("anna", issued.Unix()-120), "has not asked")
	require.ErrorContains(t, unlock("anna", nil), "does not say")
	require.ErrorContains(t, unlock("bo", issued.Unix()), "another account")
}
