package polls

import (
	"testing"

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
