package metadata

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestBinaryRunsOnItsPlatformOnly(t *testing.T) {
	pc := api.Machine{OS: "linux", Arch: "amd64"}
	pi := api.Machine{OS: "linux", Arch: "arm64"}
	windows := api.Machine{OS: "windows", Arch: "amd64"}

	signed := api.TargetCustom{FileName: "redflag", For: &api.TargetFor{OS: []string{"linux"}, Arch: []string{"amd64"}}}
	require.True(t, runsOn(signed, pc, true))
	require.False(t, runsOn(signed, pi, false))
	require.False(t, runsOn(signed, windows, false))

	plain := api.TargetCustom{FileName: "redflag"}
	require.True(t, runsOn(plain, pc, false))
	require.False(t, runsOn(plain, pi, true))
	require.False(t, runsOn(plain, windows, false))

	exe := api.TargetCustom{FileName: "redflag.exe"}
	require.True(t, runsOn(exe, windows, false))
	require.False(t, runsOn(exe, pc, false))
}
