package signing

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestBundle: releases of one cluster go on a disk into another, which has no
// way to it, and are installed there under its own keys; a bundle that somebody
// changed on the way is refused before anything is signed.
func TestBundle(t *testing.T) {
	t.Parallel()
	here, there := harness.NewMesh(t), harness.NewMesh(t)
	here.Found()
	n1 := there.Found()
	there.Agent("a1", "eu", n1)
	good := harness.Random(7, 2<<20)
	here.Publish("1.0.0", harness.Random(6, 300<<10))
	file := here.Path("app.bin")
	require.NoError(t, os.WriteFile(file, good, 0o600))
	here.Run("publish", file, "--name", "app", "--version", "2.0.0", "--os", "linux")

	bundle := here.Path("release.tar")
	out := here.Run("bundle", "export", bundle, "--only", "app/2.0.0")
	_, root, ok := strings.Cut(out, "--root ")
	require.True(t, ok, out)
	var keys struct{ Root string }
	here.RunJSON(&keys, "keys", "status")
	require.Equal(t, keys.Root, root)

	raw, err := os.ReadFile(bundle)
	require.NoError(t, err)
	at := bytes.Index(raw, good[1<<20:1<<20+64])
	require.Positive(t, at)
	raw[at] ^= 1
	spoilt := there.Path("spoilt.tar")
	require.NoError(t, os.WriteFile(spoilt, raw, 0o600))
	_, errOut, err := there.Try("bundle", "import", spoilt, "--root", root)
	require.EqualError(t, err, "exit status 1")
	require.Contains(t, errOut, "it is damaged: verify payload: wrong hash")
	require.Contains(t, errOut, "copy the file again")
	_, errOut, err = there.Try("bundle", "import", bundle, "--root", strings.Repeat("0", 64))
	require.Error(t, err)
	require.Contains(t, errOut, "first root has hash")
	require.NotContains(t, there.Run("artifacts"), "2.0.0")

	require.Contains(t, there.Run("bundle", "import", bundle, "--root", root), "published app 2.0.0")
	there.Run("bundle", "import", bundle, "--root", root) // importing twice is harmless
	require.NotContains(t, there.Run("artifacts"), "1.0.0", "it was not asked for")
	require.Equal(t, "done", there.RollOut("--version", "2.0.0", "--to", "all").State)
	require.Equal(t, string(good), there.Installed("a1"))
	require.Contains(t, here.Run("audit", "--action", "GET /v1/payloads"), "app 2.0.0")
}
