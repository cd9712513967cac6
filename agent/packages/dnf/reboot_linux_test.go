package dnf

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// corePlugins has the Python modules of dnf-plugins-core. They are not installed, so that other tests run dnf without them.
const corePlugins = "/usr/local/lib/dnf-plugins-core"

// TestRebootHintOfDnf4 asks the real dnf on a machine without the program needs-restarting, which belongs to yum-utils.
func TestRebootHintOfDnf4(t *testing.T) {
	tier.Programs(t, "dnf", "rpmbuild")
	tier.Root(t)
	if _, err := os.Stat(corePlugins); err != nil {
		tier.Missing(t, "dnf's core plugins are not unpacked: run .ci/install")
	}
	m := managerWith(t, map[string]string{
		"usr/bin/dnf": "#!/bin/sh\nroot=${0%/usr/bin/dnf}\nPYTHONPATH=" + corePlugins + " exec /usr/bin/dnf --installroot=$root --releasever=9 --setopt=pluginpath=$root/plugins \"$@\"\n",
		"glibc.spec":  "Name: glibc\nVersion: 2\nRelease: 1\nSummary: a test\nLicense: none\nBuildArch: noarch\n%description\n%files\n",
	})
	run := func(script string) {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
		cmd.Dir = m.Root
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, string(out))
	}
	require.Nil(t, m.RebootReason(t.Context()), "without the plugin, nobody knows")

	run("mkdir plugins; cp " + corePlugins + "/dnf-plugins/needs_restarting.py plugins")
	require.Equal(t, new(""), m.RebootReason(t.Context()))

	run(`rpmbuild --quiet -bb -D "_topdir $PWD" glibc.spec; $PWD/usr/bin/dnf --assumeyes install RPMS/noarch/*.rpm`)
	require.Equal(t, new("needs-restarting lists upgraded packages that need it"), m.RebootReason(t.Context()))
}
