package events

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/trust"
)

func TestAdviceForMetadata(t *testing.T) {
	policy := []trust.Delegation{{Role: "app"}, {Role: "patches", PatchSetsOnly: true}}
	for _, role := range []string{"root", "targets"} {
		require.Equal(t, "redflag keys renew "+role, MetadataAdvice(role, policy[:1]))
		require.Equal(t, yearlyRenewal, MetadataAdvice(role, policy))
	}
	require.Contains(t, MetadataAdvice("patches", policy), "redflag-patches.timer")
	require.NotContains(t, MetadataAdvice("app", policy), "redflag-patches.timer")
}
