package packages

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/distro/excluded"
)

func TestEveryPatternOfAnExclusionCanBeHeld(t *testing.T) {
	holds := asHolds(excluded.Packages{"lib[^x]*", "postgresql-1[0-9]", "curl=7.88.1-10"})
	require.Equal(t, excluded.Packages{"lib?*", "postgresql-1[0-9]", "curl=7.88.1-10"}, holds)
	for _, hold := range holds {
		require.True(t, canHold(hold), hold)
	}
}
