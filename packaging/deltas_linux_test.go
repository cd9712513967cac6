package packaging

import (
	"bytes"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// TestPackagesAreCompressedForDeltas checks that release.sh has run packaging/compress, whose tests show the rest.
func TestPackagesAreCompressedForDeltas(t *testing.T) {
	const xzWithSHA256 = "\xfd7zXZ\x00\x00\x0a"
	for _, format := range []string{"deb", "rpm"} {
		file, err := os.ReadFile(built(t, format))
		require.NoError(t, err)
		require.True(t, bytes.Contains(file[:1<<20], []byte(xzWithSHA256)), format)
	}
	tier.Programs(t, "rpm")
	output, err := exec.Command("rpm", "--checksig", built(t, "rpm")).CombinedOutput()
	require.NoError(t, err, string(output))
}
