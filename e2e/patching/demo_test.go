//go:build linux

package patching

import (
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// The demo finds the update that its machine lacks, and writes nothing outside its own directory, even as root.
func TestDemoScansItsMachine(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	s := harness.NewPatchSource(t, r)
	s.Release("1.0", harness.Deb{Name: "web"})
	s.Use(r)
	r.Must("rm -f /etc/apt/apt.conf.d/docker-clean && apt-get -q update && apt-get -qy install web") // that file switches apt's cache off
	s.Release("2.0", harness.Deb{Name: "web"})
	r.Must("apt-get -q update && rm /var/cache/apt/*.bin && echo payload >/tmp/app && touch /run/agent.off && kill $(cat /run/agent.pid)")
	r.Eventually("the machine's own agent has stopped", func() bool {
		_, err := r.Sh("kill -0 $(cat /run/agent.pid)")
		return err != nil
	})
	const demo = "redflag demo --once --payload /tmp/app"
	r.CommandTime = 5 * time.Minute // the demo alone can take two

	r.Must("touch /run/before")
	require.Contains(t, r.Must(demo), "with apt, and changed nothing; "+harness.DemoScan+": 1,")
	// The upper layer of the overlay has what this system has written, without what other tests write to the one below.
	written := exec.CommandContext(t.Context(), "find", r.Path("../up"), r.Path("tmp"), "-mindepth", "1", "-newer", r.Path("run/before"))
	require.Empty(t, string(harness.Must(written.Output())))
	if !tier.Long() {
		return
	}
	require.Contains(t, r.Must("setpriv --reuid 65534 --regid 65534 --clear-groups "+demo), "pending updates: 1,")

	r.Must("rm -f /usr/bin/apt-get /usr/bin/dnf /usr/bin/zypper")
	require.Contains(t, r.Must(demo), "no pending updates are shown: this machine has none of the supported package managers (apt, dnf, zypper")
}
