package rebuild_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/deltas/rebuild"
	"redflag/internal/testing/tier"
)

// The files are longer than what a check compresses.
func TestGuessesAreChecked(t *testing.T) {
	old, _ := versions(t, 1<<20)
	program := old[:700_000]
	for command, right := range map[string]bool{
		"xz -6 -T2": true, "xz -6e -T2": false, "xz -5 -T1": false, "xz -9": false, "xz -6 -T2 --block-size=600KiB": false,
		"zstd -3": true, "zstd -4": false, "zstd -17": false,
	} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			input := program
			if strings.HasPrefix(command, "zstd") {
				input = old
			}
			result := piped(t, input, strings.Fields(command)...)
			made, d := madeFrom(t, installed(old), result, today) // it gives the result in any case
			require.Equal(t, right, len(d) < len(result)/8)
			require.Equal(t, right, made.Closed == 0)
			require.NoError(t, rebuild.Check(t.Context(), made.Probes))
		})
	}
}

func TestWhatStaysCompressed(t *testing.T) {
	old, fresh := versions(t, 100_000)
	layer := piped(t, fresh, "zstd", "-3")
	made, _ := madeFrom(t, rebuild.File(section(piped(t, old, "zstd", "-3"))), layer, rebuild.Options{NoPrograms: true})
	require.Empty(t, made.Programs)
	require.EqualValues(t, len(layer), made.Closed)

	archive := gzipped(t, tarred(t, fresh))
	made, _ = madeFrom(t, installed(old), archive, today)
	require.EqualValues(t, len(archive), made.Closed, "installed files have no tokens")
}

// replace makes a program of the PATH run with one more option, until the test ends.
func replace(t *testing.T, program, option string) {
	t.Helper()
	path, err := exec.LookPath(program)
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, program), fmt.Appendf(nil, "#!/bin/sh\nexec %s \"$@\" %s\n", path, option), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

// probed returns the delta to result as a node makes it, on which setUp has changed the programs.
func probed(t *testing.T, result []byte, o rebuild.Options, setUp func(*testing.T)) (made rebuild.Made) {
	t.Helper()
	t.Run("node", func(t *testing.T) {
		setUp(t)
		var err error
		made, err = rebuild.Make(t.Context(), filepath.Join(t.TempDir(), "delta"), installed(), section(result), o)
		require.NoError(t, err)
	})
	return made
}

func deb(t *testing.T, options string) []byte {
	t.Helper()
	tier.Programs(t, "dpkg-deb")
	program, _ := versions(t, 60_000)
	return packed(t, program, "rm root/usr/*z;"+fmt.Sprintf(dpkgDeb, options))
}

func noPrograms(t *testing.T) {
	t.Helper()
	t.Setenv("PATH", "")
}

func TestMachineChecksItsOwnProgram(t *testing.T) {
	made := probed(t, deb(t, "-Zxz"), today, func(*testing.T) {})
	require.NoError(t, rebuild.Check(t.Context(), made.Probes))
	require.Equal(t, []rebuild.Probe{{Coder: 1, Sum: "314d0018ef9c3df3"}}, made.Probes, "agents of all versions compare it")
	replace(t, "xz", "-e")
	require.ErrorIs(t, rebuild.Check(t.Context(), made.Probes), rebuild.ErrOtherBytes)
	noPrograms(t)
	require.ErrorIs(t, rebuild.Check(t.Context(), made.Probes), rebuild.ErrProgram)
}

func TestNodeWithoutXzSendsASample(t *testing.T) {
	require.NoError(t, rebuild.Check(t.Context(), probed(t, deb(t, "-Zxz"), today, noPrograms).Probes))
	require.ErrorIs(t, rebuild.Check(t.Context(), probed(t, deb(t, "-Zxz -Sextreme"), today, noPrograms).Probes), rebuild.ErrOtherBytes)
}

// The machines of a distribution have its zstd, whichever the node has.
func TestNodeWithAnotherZstdSendsASample(t *testing.T) {
	program, _ := versions(t, 200_000)
	noise := make([]byte, 1_700_000) // a sample is a small share of its file
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	result := piped(t, slices.Concat(program, noise), "zstd", "-3")
	other := func(t *testing.T) { t.Helper(); replace(t, "zstd", "-4") }
	made, blind := probed(t, result, today, other), probed(t, result, today, noPrograms)
	require.Equal(t, []any{int64(0), rebuild.VersionProbes}, []any{made.Closed, made.Version})
	require.Equal(t, made.Probes, blind.Probes)
	require.NoError(t, rebuild.Check(t.Context(), made.Probes))
	require.NotZero(t, probed(t, result, rebuild.Options{}, other).Closed, "an earlier agent would not check the sample")
	other(t)
	require.ErrorIs(t, rebuild.Check(t.Context(), made.Probes), rebuild.ErrOtherBytes)
}

// The first block of a small package would be too much of it for a sample.
func TestSmallPackageIsLeftToTheMachinesZstd(t *testing.T) {
	program, _ := versions(t, 300_000)
	result := piped(t, program, "zstd", "-3")
	other := func(t *testing.T) { t.Helper(); replace(t, "zstd", "-4") }
	require.NotZero(t, probed(t, result, today, other).Closed, "a publisher needs a delta that certainly works")

	node := today
	node.Trials = true
	made := probed(t, result, node, other)
	require.Zero(t, made.Closed)
	require.Len(t, made.Probes, 1)
	require.Empty(t, made.Probes[0].Sum, "so that agents of 1.1.0 refuse the delta")
	require.True(t, rebuild.OnlyForSome(made.Probes))
	require.ErrorIs(t, rebuild.Check(t.Context(), made.Probes), rebuild.ErrUnproven)
	require.NotZero(t, probed(t, result, rebuild.Options{Trials: true}, other).Closed, "an earlier agent would not check the probe")

	byChance := probed(t, result, node, func(*testing.T) {})
	require.False(t, rebuild.OnlyForSome(byChance.Probes))
	other(t)
	require.ErrorIs(t, rebuild.Check(t.Context(), byChance.Probes), rebuild.ErrUnproven, "two versions can agree on one package")
	err := rebuild.Check(t.Context(), made.Probes)
	require.ErrorIs(t, err, rebuild.ErrOtherBytes)
	require.NotErrorIs(t, err, rebuild.ErrUnproven, "this is the zstd that has failed on the node")
}

// The members are compressed as streams. dpkg-deb 1.21 does that only for large ones, and no coder has the header of its others.
func TestPackageIsSampledByItsControlFiles(t *testing.T) {
	tier.Programs(t, "ar", "zstd")
	const streamed = `rm root/usr/*z; echo 2.0 >debian-binary
		for i in $(seq 100); do echo "$(echo $i | md5sum | cut -c-32)  usr/share/p/file-$i"; done >root/DEBIAN/md5sums
		tar -C root/DEBIAN -c . | zstd -3 >control.tar.zst; tar -C root -c usr | zstd -3 >data.tar.zst
		ar rc out debian-binary control.tar.zst data.tar.zst`
	program, _ := versions(t, 60_000)
	other := func(t *testing.T) { t.Helper(); replace(t, "zstd", "-1") }
	made := probed(t, packed(t, program, streamed), today, other)
	require.Zero(t, made.Closed)
	require.NoError(t, rebuild.Check(t.Context(), made.Probes))
	other(t)
	require.ErrorIs(t, rebuild.Check(t.Context(), made.Probes), rebuild.ErrOtherBytes)
}

// FuzzCheck checks that no probe of a node harms a machine.
func FuzzCheck(f *testing.F) {
	file, err := os.ReadFile("testdata/new.deb")
	require.NoError(f, err)
	f.Add(1, file[bytes.Index(file, []byte("\xfd7zXZ")):][:1000])
	f.Add(6, []byte("\x28\xb5\x2f\xfd\x04\x68\x19\x00\x00hi\n\x34\x3d\x50\x92"))
	f.Add(17, []byte("\x28\xb5\x2f\xfd\x04\x88"))
	f.Add(1, []byte("short"))
	f.Add(0, []byte{})
	f.Add(-1, []byte{})
	f.Setenv("PATH", "")
	f.Fuzz(func(t *testing.T, coder int, sample []byte) {
		require.Error(t, rebuild.Check(t.Context(), []rebuild.Probe{{Coder: coder, Sample: sample}}))
	})
}
