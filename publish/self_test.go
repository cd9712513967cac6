package publish

import (
	"os"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/trust"
)

func TestGivenPlatformOfABinaryStays(t *testing.T) {
	program, err := os.Executable()
	require.NoError(t, err)
	given := &api.TargetFor{Arch: []string{"arm", "arm64"}, Hardware: []string{"pc"}}
	want := &api.TargetFor{OS: []string{runtime.GOOS}, Arch: given.Arch, Hardware: given.Hardware}
	require.Equal(t, want, withPlatformOf(program, given))
	require.Empty(t, given.OS)
	require.Nil(t, withPlatformOf("self_test.go", nil), "no program")
}

func TestBinaryThatWasSignedWithoutItsPlatformIsARepeat(t *testing.T) {
	linux := &api.TargetFor{OS: []string{"linux"}}
	published := []trust.Target{
		{Custom: api.TargetCustom{Version: "1"}},
		{Custom: api.TargetCustom{Version: "2", For: linux}},
	}
	require.True(t, repeatsPlatform(published, "1", nil))
	require.True(t, repeatsPlatform(published, "2", linux))
	require.False(t, repeatsPlatform(published, "2", nil))
	require.False(t, repeatsPlatform(published, "3", nil))
}
