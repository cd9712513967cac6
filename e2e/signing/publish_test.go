package signing

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestPublishingAgainIsHarmless: a repeat after a lost answer changes nothing
// and leaves the way free for the next version; other content under the same
// version is refused.
func TestPublishingAgainIsHarmless(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Found()
	first := harness.Random(1, 100<<10)
	m.Publish("1.0.0", first)
	m.Publish("1.0.0", first)
	m.Publish("1.1.0", harness.Random(2, 100<<10))
	require.NoError(t, os.WriteFile(m.Path("app.bin"), harness.Random(3, 100<<10), 0o600))
	_, errOut, err := m.Try("publish", m.Path("app.bin"), "--name", "app", "--version", "1.0.0")
	require.ErrorContains(t, err, "exit status 6")
	require.Contains(t, errOut, "new version")
	m.Publish("1.2.0", harness.Random(3, 100<<10))
	var artifacts []struct{ Version string }
	m.RunJSON(&artifacts, "artifacts")
	require.Len(t, artifacts, 3)
}
