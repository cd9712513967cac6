package transfer

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

func TestDelta(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Agent("a1", "eu", m.Found())
	file := m.Path("app.bin")
	put := func(version byte) {
		require.NoError(t, os.WriteFile(file, harness.Program(version), 0o600))
	}

	put(1)
	whole, x := m.Update("app", "1.0", file)
	require.NotNil(t, whole.Coding, "half of it can be packed")
	require.Equal(t, "zstd", whole.Coding.Method)
	require.Empty(t, whole.Deltas)
	require.Equal(t, string(harness.Program(1)), m.Installed("a1"))
	require.Equal(t, whole.Length, x.Fetched())
	require.Equal(t, int64(len(harness.Program(1)))-whole.Length, x.Transfer.Saved)

	put(2)
	second, x := m.Update("app", "2.0", file)
	require.Len(t, second.Deltas, 1)
	require.Equal(t, "1.0", second.Deltas[0].FromVersion)
	require.Less(t, second.Deltas[0].Length, second.Length/20)
	require.Equal(t, second.Deltas[0].Length, x.Fetched(), "the delta and nothing else")
	require.Equal(t, string(harness.Program(2)), m.Installed("a1"))
	require.Contains(t, m.Run("artifacts", "show", "app", "2.0"), "delta")

	// Somebody modifies the installed file, so no delta can be applied to it. With an assignment the
	// agent might repair the file first.
	var made []harness.Rollout
	m.RunJSON(&made, "rollout", "list")
	m.Run("desired", "remove", made[0].ID)
	require.NoError(t, os.WriteFile(filepath.Join(m.Path("a1", "artifacts", "app", "versions", "2.0"), "app.bin"), harness.Program(9), 0o600))
	put(3)
	third, x := m.Update("app", "3.0", file)
	require.Len(t, third.Deltas, 1)
	require.Equal(t, third.Length, x.Fetched(), "the whole payload")
	require.Equal(t, string(harness.Program(3)), m.Installed("a1"))
	require.Equal(t, map[string]int{"no_base": 1}, x.Transfer.NoDelta)
	m.AwaitLog("a1", "delta not used")

	// The same again, with a delta from an older version, changes nothing else.
	m.Run("publish", file, "--name", "app", "--version", "3.0", "--delta-from", "1.0")
	m.RunJSON(&third, "artifacts", "show", "app", "3.0")
	require.Len(t, third.Deltas, 2)
}

// An archive is unpacked, so that what a delta made has to be kept for the
// next one.
func TestDeltaOfArchives(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Agent("a1", "eu", m.Found())
	file := m.Path("site.tar")
	var sums []string
	for i, version := range []string{"1.0", "2.0", "3.0"} {
		require.NoError(t, os.WriteFile(file, harness.Tar(t, harness.Program(byte(i))), 0o600))
		a, x := m.Update("site", version, file, "--type", "archive")
		got, err := os.ReadFile(m.Path("a1", "artifacts", "site", "current", "bin", "program"))
		require.NoError(t, err)
		require.True(t, bytes.Equal(harness.Program(byte(i)), got))
		if i == 0 {
			continue
		}
		require.Equal(t, a.Deltas[0].Length, x.Fetched())
		kept, err := os.ReadDir(m.Path("a1", "contents"))
		require.NoError(t, err)
		require.Len(t, kept, 1, "what the next delta starts from, and nothing more")
		sums = append(sums, kept[0].Name())
	}
	require.NotEqual(t, sums[0], sums[1])
	require.NotContains(t, strings.Join(sums, " "), ".half")
}

// Each delta applies to a file that the one before has rebuilt.
func TestDeltaOfGzipArchives(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Agent("a1", "eu", m.Found())
	file := m.Path("site.tar.gz")
	for i, version := range []string{"1.0", "2.0.1", "3.0"} {
		program := harness.Edition(t, version, 2<<20)
		require.NoError(t, os.WriteFile(file, harness.Gzip(t, harness.Tar(t, program)), 0o600))
		a, x := m.Update("site", version, file, "--type", "archive")
		got, err := os.ReadFile(m.Path("a1", "artifacts", "site", "current", "bin", "program"))
		require.NoError(t, err)
		require.True(t, bytes.Equal(program, got))
		if i > 0 {
			require.Less(t, x.Fetched(), a.Length/10)
			kept, err := os.ReadDir(m.Path("a1", "contents"))
			require.NoError(t, err)
			require.Len(t, kept, 1)
		}
	}

	// Another level makes another delta. The signed one stays, and those from other versions are added.
	var a harness.Artifact
	m.Run("publish", file, "--name", "site", "--version", "3.0", "--type", "archive", "--zstd", "1", "--delta-from", "1.0")
	m.RunJSON(&a, "artifacts", "show", "site", "3.0")
	require.Len(t, a.Deltas, 2)
}

// A package is compressed again by the machine's xz, unless the operator has said that this does not pay.
func TestDeltaOfAPackageFile(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "dpkg-deb", "xz")
	m := harness.NewMesh(t)
	m.Agent("a1", "eu", m.Found())
	require.NoError(t, os.MkdirAll(m.Path("p", "DEBIAN"), 0o755))
	update := func(version, mode string) (fetched, whole int64) {
		m.Run("settings", "set", "agent.deltas="+mode)
		control := "Package: app\nVersion: " + version + "\nArchitecture: all\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n"
		require.NoError(t, os.WriteFile(m.Path("p", "DEBIAN", "control"), []byte(control), 0o644))
		require.NoError(t, os.WriteFile(m.Path("p", "program"), harness.Edition(t, version, 1<<20), 0o644))
		m.Sh("dpkg-deb -Zxz --root-owner-group --build " + m.Path("p") + " " + m.Path("app.deb"))
		a, x := m.Update("app", version, m.Path("app.deb"), "--type", "file")
		require.FileExists(t, m.Path("a1", "artifacts", "app", "versions", version, "app.deb"))
		return x.Fetched(), a.Length
	}
	update("1.0", "always")
	fetched, whole := update("2.0.1", "always")
	require.Less(t, fetched, whole/10)
	fetched, whole = update("3.0", "never")
	require.Equal(t, whole, fetched)
}
