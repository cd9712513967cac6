package fetch

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/trust"
)

// Seeded payloads must make room for all files that an install writes, not only for its download.
func TestSpaceCountsWhatAnInstallWrites(t *testing.T) {
	target := trust.Target{Length: 200, Custom: api.TargetCustom{Install: &api.Install{Type: api.InstallArchive, UnpackedSize: 900}}}
	require.EqualValues(t, 200+200+900, diskSpaceFor(target))
	target.Custom.Coding = &api.Coding{Method: api.CodingZstd, Length: 600}
	require.EqualValues(t, 200+600+900, diskSpaceFor(target))
	target.Custom.Coding.Method = api.CodingDelta
	require.EqualValues(t, 200+2*600+900, diskSpaceFor(target), "the payload is rebuilt, and copied from there")
}
