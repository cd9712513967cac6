//go:build linux

package packages

import (
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// TestAptKeepsTheLimitInTotal: apt downloads from two hosts that the mesh does not serve. Both
// together stay below the machine's limit.
func TestAptKeepsTheLimitInTotal(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t, "--os-updates")
	var sources []string
	var bytes int64
	for i, host := range []string{"localhost", "127.0.0.1"} { // apt starts a transport for each
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		s := harness.NewAptSource(t, ln)
		bytes += s.Publish("1.0", map[string]int{"from" + host[:1]: 1 << 20})
		key, err := os.ReadFile(s.Key)
		require.NoError(t, err)
		path := "/etc/apt/keyrings/" + []string{"a", "b"}[i] + ".gpg"
		r.Write(path, string(key), 0o644)
		sources = append(sources, strings.Replace(s.Line(path), "127.0.0.1", host, 1))
	}
	r.Must("printf '%s\\n' '" + strings.Join(sources, "' '") + "' > /etc/apt/sources.list")
	r.Run("settings", "set", "agent.download_limit=4mbit", "--agent", r.Agent)
	r.Must("redflag agent packages enable && apt-get -q update")
	r.Eventually("the agent has the limit", func() bool {
		return strings.Contains(r.Read("/var/log/agent.log"), `"download_limit":"4mbit"`)
	})
	began := time.Now()
	r.Must("apt-get -qy install froml from1")
	least := time.Duration(float64(bytes) / (4e6 / 8) * float64(time.Second))
	require.Greater(t, time.Since(began), least*8/10)
}

// TestAptByTheMeshBehavesLikeApt checks the parts of a transport that an administrator notices: timestamps of
// files, the download limit, progress, and a scheme that is switched off.
func TestAptByTheMeshBehavesLikeApt(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	s := harness.NewPatchSource(t, r)
	s.Publish("1.0", map[string]int{"large": 3 << 20, "small": 1 << 10})
	built := time.Date(2025, 3, 1, 12, 0, 0, 0, time.UTC)
	for _, name := range []string{"large", "small"} {
		require.NoError(t, os.Chtimes(s.Pool(name, "1.0"), built, built))
	}
	s.Use(r)
	r.Must("redflag agent packages enable && apt-get -q update")

	began := time.Now()
	status := r.Must("apt-get -qy -o Acquire::http::Dl-Limit=600 -o APT::Status-Fd=1 --download-only install large")
	require.Greater(t, time.Since(began), 4*time.Second, "3 MiB at 600 KiB/s")
	require.Regexp(t, `dlstatus:1:[1-7]\d\.`, status, "apt shows a part of the package")
	r.Must("apt-get -qy --download-only install small")
	for _, name := range []string{"large", "small"} {
		require.Equal(t, []string{"redflag"}, s.Requests(name, "1.0"))
		require.Equal(t, strconv.FormatInt(built.Unix(), 10), r.Must("stat -c %Y /var/cache/apt/archives/"+name+"_*.deb"))
	}

	r.Write("/etc/apt/apt.conf.d/50https-only", `Dir::Bin::Methods::http "false";`, 0o644)
	require.Contains(t, r.Must("! apt-get -q download small"), "explicitly disabled")
}

// TestAptFetchesByTheAgent enables the transport on a machine, upgrades packages, then
// again while the agent is stopped, and disables it.
func TestAptFetchesByTheAgent(t *testing.T) {
	t.Parallel()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t) // the counters of a shared node would include other tests
	m.Found()
	r := harness.NewPrivateRootOf(m, "--os-updates")
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := harness.NewAptSource(t, ln)
	sizes := map[string]int{"large": 3 << 19, "small": 20 << 10}
	s.Publish("1.0", sizes)
	key, err := os.ReadFile(s.Key)
	require.NoError(t, err)
	r.Write("/etc/apt/keyrings/test.gpg", string(key), 0o644)
	r.Must("echo '" + s.Line("/etc/apt/keyrings/test.gpg") + "' > /etc/apt/sources.list")
	const config = "/etc/apt/apt.conf.d/95redflag"

	r.Run("settings", "set", "agent.packages=on", "--agent", r.Agent)
	r.Eventually("the setting enables it", func() bool { return strings.Contains(r.Read(config), "Methods::https") })
	r.Run("settings", "set", "agent.packages=off", "--agent", r.Agent)
	r.Eventually("the setting disables it", func() bool { return strings.Contains(r.Read(config), "no such file") })
	r.Must("redflag agent packages enable && redflag agent packages disable && redflag agent packages enable")
	require.Contains(t, r.Read(config), "Methods::https")
	upgrade := func(version string) {
		t.Helper()
		out := r.Must("apt-get -q update && apt-get -qy install large small")
		require.Equal(t, version+" install ok installed", r.Dpkg("large"), out)
		require.Equal(t, version+" install ok installed", r.Dpkg("small"), out)
	}
	upgrade("1.0")
	require.Contains(t, s.Requests("large", "1.0")[0], "APT", "nobody has allowed the host yet")

	r.Allow(s.Host)
	s.Publish("2.0", sizes)
	upgrade("2.0")
	for name := range sizes {
		require.Equal(t, []string{"redflag"}, s.Requests(name, "2.0"), "the node fetches %s once", name)
	}
	r.Run("mirror", "verify")
	r.Eventually("the agent reports what it has provided", func() bool {
		var nodes []api.MirrorNode
		r.RunJSON(&nodes, "mirror")
		return nodes[0].Agents.Contents >= 2 && nodes[0].Agents.FromNodes > 3<<19
	})

	r.Must("touch /run/agent.off; kill $(cat /run/agent.pid)")
	s.Publish("3.0", sizes)
	upgrade("3.0")
	require.Contains(t, s.Requests("large", "3.0")[0], "APT")

	r.Must("rm /usr/local/bin/redflag 2>/dev/null || umount /usr/local/bin/redflag; chmod -x /usr/local/bin/redflag")
	s.Publish("4.0", sizes)
	upgrade("4.0") // the binary is gone, and apt works
}
