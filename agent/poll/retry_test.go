package poll

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/cluster/nodes"
	"redflag/api"
)

func TestOnlyADeniedAgentWaitsForHours(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// after returns the wait of an agent whose polls have failed for a period.
		after := func(period time.Duration, code api.Code) (wait time.Duration) {
			var r retries
			for began := time.Now(); time.Since(began) < period; time.Sleep(wait) {
				wait = r.next(api.Errorf(code, "no"), time.Minute)
			}
			return wait
		}
		const week = 7 * 24 * time.Hour
		require.LessOrEqual(t, after(week, api.CodeUnavailable), time.Minute)
		require.LessOrEqual(t, after(3*time.Minute, api.CodeDenied), time.Minute, "an operator may be about to admit it")
		require.InDelta(t, deniedLimit.Hours(), after(week, api.CodeDenied).Hours(), deniedLimit.Hours()/4)
	})
}

func TestRevokedAgentKeepsWaitingAfterOtherFailures(t *testing.T) {
	r := retries{denied: time.Now().Add(-time.Minute)}
	r.next(errors.Join(api.Errorf(api.CodeDenied, "no"), nodes.RevokedError{}), time.Minute)
	require.Greater(t, r.next(api.Errorf(api.CodeUnavailable, "the connection was closed"), time.Minute), revokedWait/2)
}
