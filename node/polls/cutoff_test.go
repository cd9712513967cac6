package polls

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestCutOffNodeTakesNoTrustBack(t *testing.T) {
	news := api.TrustNews{AuthoritiesVersion: 5, Authorities: []byte("ca"), RevokedVersion: 7, Revoked: []string{"key"}, Certificate: []byte("cert")}
	require.Equal(t, &news, newerTrust(&news, &api.TrustSeen{Authorities: 4, Revoked: 6}))
	renewal := &api.TrustNews{Certificate: news.Certificate}
	require.Equal(t, renewal, newerTrust(&news, &api.TrustSeen{Authorities: 6, Revoked: 8}))
	require.Equal(t, renewal, newerTrust(&news, &api.TrustSeen{Revoked: 8}), "the agent has just started")
	news.Region = "eu"
	require.Nil(t, newerTrust(&news, &api.TrustSeen{Authorities: 6, Revoked: 8}), "the agent may have been moved")
}

func TestEarlierAgentSearchesNowAndThen(t *testing.T) {
	cut := time.Date(2026, 3, 1, 12, 1, 0, 0, time.UTC)
	var searches []int
	for minute := 1; minute <= 120; minute++ {
		if now := cut.Add(time.Duration(minute) * time.Minute); mustSearch(now.Add(-time.Minute), now, now.Sub(cut)) {
			searches = append(searches, minute)
		}
	}
	require.Equal(t, []int{1, 59, 119}, searches)
	require.False(t, mustSearch(cut, cut.Add(time.Minute), math.MaxInt64), "the node has restarted")
}
