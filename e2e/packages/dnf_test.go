//go:build linux

package packages

import (
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// TestDnfFetchesByTheAgent upgrades packages with dnf on a machine: by the agent, then while
// the index of the repository changes and the agent is killed, and without an agent.
func TestDnfFetchesByTheAgent(t *testing.T) {
	t.Parallel()
	s := harness.NewRPMSource(t)
	r := harness.NewPrivateRoot(t)
	sizes := map[string]int{"large": 3 << 19, "small": 20 << 10}
	s.Publish("1.0", sizes)
	s.Use(r)
	r.Must("redflag agent packages enable")
	dnf := func(command, version string) {
		t.Helper()
		began := time.Now()
		out := r.Must("dnf -y --installroot=/machine --setopt=reposdir=/etc/yum.repos.d --releasever=1 " + command + " large small")
		installed := r.Must("rpm --root=/machine --query --queryformat '%{VERSION} ' large small")
		require.Equal(t, version+" "+version, installed, out)
		t.Logf("%s to %s in %s", command, version, time.Since(began).Round(time.Millisecond))
	}
	dnf("install", "1.0")
	require.Contains(t, s.Requests("large-1.0")[0], "dnf", "nobody has allowed the host yet")

	r.Allow(s.Host)
	s.Publish("2.0", sizes)
	dnf("upgrade", "2.0")
	for _, file := range []string{"large-2.0", "small-2.0", filepath.Base(s.Primary())} {
		require.Equal(t, []string{"redflag"}, s.Requests(file), "the node fetches %s once", file)
	}
	var nodes []api.MirrorNode
	r.RunJSON(&nodes, "mirror")
	require.Greater(t, nodes[0].FromOrigins, int64(3<<19))

	// dnf gets the index of 3.0, whose files are then gone. Later the agent is killed while
	// it fetches a package.
	s.Publish("3.0", sizes)
	s.Sh("cp -r www/repodata old")
	s.Publish("4.0", sizes)
	s.Sh("mv www/repodata next && mv old www/repodata")
	var change, kill sync.Once
	s.OnRequest(func(path string) {
		if strings.HasSuffix(path, "/repomd.xml") {
			change.Do(func() { s.Sh("mv www/repodata old && mv next www/repodata") })
		}
		if strings.Contains(path, "large-4.0") {
			kill.Do(func() { _, _ = r.Sh("touch /run/agent.off; kill -9 $(cat /run/agent.pid)") })
		}
	})
	dnf("upgrade", "4.0")
	require.Equal(t, "redflag", s.Requests("large-4.0")[0])

	s.Publish("5.0", sizes)
	dnf("upgrade", "5.0")
	require.Contains(t, s.Requests("large-5.0")[0], "dnf")
	r.Must("redflag agent packages disable; ! ls /usr/lib/python3*/*-packages/dnf-plugins/redflag.py")
}
