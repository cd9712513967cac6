package cli

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTimesWithoutAZoneGetAWarning(t *testing.T) {
	berlin := time.Date(2027, 1, 9, 12, 0, 0, 0, time.FixedZone("CET", 3600))
	require.Contains(t, zoneWarning("--since", "08:00", berlin), `"08:00+01:00"`)
	require.Empty(t, zoneWarning("--since", "08:00", berlin.UTC()))
	for _, typed := range []string{"08:00+01:00", "2027-01-09 08:00 +01:00", "2027-01-09T08:00:00Z", "08:00 UTC", "3d"} {
		require.Empty(t, zoneWarning("--since", typed, berlin))
	}
}
