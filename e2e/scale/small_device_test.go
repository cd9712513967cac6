//go:build linux

package scale

import (
	"fmt"
	"io"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/versions"
	"redflag/bench/row"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
	"redflag/trust"
)

// TestRoomForThreeImages installs one image after the other on a disk that has room for three, as devices.md asks for.
func TestRoomForThreeImages(t *testing.T) {
	tier.Root(t)
	t.Parallel()
	image := tier.Size(0, 16<<20, 256<<20)
	disk := 3*image + 8<<20 // the rest is for the agent's journal and metadata
	m := harness.NewMesh(t)
	m.SmallDisk("a1", disk)
	m.Agent("a1", "eu", m.Found(), "--keep-versions", "1")
	for version := range byte(4) {
		m.Update("app", fmt.Sprint(version+1), randomFile(m, version, int64(image)), "--deltas", "0")
	}
	require.NoError(t, row.Add("disk on which four images in a row are installed", float64(disk)/float64(image), "images", "≤ 3.1"))
}

// TestSmallDeviceInstallsALargeImage gives the agent a quarter of the memory that its payload would take. The limit
// includes the kernel's cache of its files.
func TestSmallDeviceInstallsALargeImage(t *testing.T) {
	tier.Root(t)
	tier.Release(t, "installs 1 GB")
	const memory, image = 256_000_000, 1_000_000_000
	m := harness.NewMesh(t)
	agent := m.Agent("a1", "eu", m.Found())
	limitMemory(t, agent.Cmd.Process.Pid, memory)
	file := randomFile(m, 7, image)
	m.Update("app", "1", file)
	installed := harness.Must(os.Open(m.Path("a1", "artifacts", "app", "current", "app.bin")))
	defer installed.Close()
	require.NoError(t, trust.CopyVerified(io.Discard, installed, image, harness.Must(versions.HashFile(file))))
	require.NoError(t, row.Add("image that is installed with 256 MB of memory", image/1e9, "GB", "≥ 1"))
}
