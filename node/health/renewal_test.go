package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestNextRenewalIsOneForAPerson(t *testing.T) {
	now := time.Now()
	ends := []expiry{{what: "patches", at: now.Add(40 * day), automatic: true}, {what: "targets", at: now.Add(365 * day)}}
	guest := api.Operator{ID: "guest", CreatedAt: now, ExpiresAt: now.Add(day)}
	timer := api.Operator{ID: "timer", CreatedAt: now, ExpiresAt: now.Add(200 * day)}
	require.Contains(t, nextRenewal(ends, []api.Operator{guest}), "targets expires first")
	require.Contains(t, nextRenewal(ends, []api.Operator{guest, timer}), "timer expires first")
}
