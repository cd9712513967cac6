//go:build linux

package upgrade

import (
	"strings"

	"redflag/e2e/harness"
)

// upgradeNode restarts the only node of a cluster with another binary, which also becomes the operator's CLI.
func upgradeNode(m *harness.Mesh, binary string) {
	m.T.Helper()
	m.First.Stop()
	m.Bin, m.First.Bin = binary, binary
	m.First.Start()
	m.Retry("the upgraded node accepts changes", "settings", "set", "poll.degraded=2s")
}

// versionOf returns the version that the binary of m prints.
func versionOf(m *harness.Mesh) string { return strings.Fields(m.Run("version"))[1] }
