package release

import (
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/containers/compose/composetest"
)

// TestWebsiteHasImagesThatRunANode starts the image of each release on the same volume.
func TestWebsiteHasImagesThatRunANode(t *testing.T) {
	sites := harness.Website(t)
	e := composetest.Start(t, "")
	c := newContainer(t, e, "eu1")
	start := func(site string) {
		archive := filepath.Join(t.TempDir(), "image.tar") // podman 4.3 loads no compressed file
		sh(t, filepath.Join(sites, site), `line=$(grep 'redflag-image_.*_`+runtime.GOARCH+`' SHA256SUMS)
echo "$line" | sha256sum --check
zcat "${line##* }" >`+archive)
		_, version, _ := strings.Cut(e.Podman("load", "--quiet", "--input", archive), "localhost/redflag:")
		c.start("localhost/redflag:"+version, "--env=TMPDIR=/data")
		require.Equal(t, "redflag "+version, strings.Join(strings.Fields(e.Podman("exec", c.name, "/redflag", "version"))[:2], " "))
	}

	start("previous")
	c.run("settings", "set", "agent.upload_limit=7mbit")
	c.remove()
	start("next")
	require.Contains(t, c.run("settings"), "7mbit")
}
