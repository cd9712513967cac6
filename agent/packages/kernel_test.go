package packages

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each line has the kernels of one flavour, the oldest first. No two lines have the same flavour.
var realKernels = [][]string{
	{
		"5.10.0-0.deb10.30-amd64", "5.10.0-9-amd64", "6.1.0-0.deb11.21-amd64", "6.1.0-9-amd64", "6.1.0-40-amd64", "6.10.11-amd64",
		"6.12.12+bpo-amd64", "6.12.12-amd64", "6.12.43+deb12-amd64", "6.12.43+deb13-amd64", "6.12.43+deb13+1-amd64", "6.13-rc7-amd64", "6.13-amd64",
	},
	{"6.1.0-40-cloud-amd64", "6.12.48+deb13-cloud-amd64"},
	{"6.1.0-9-686", "6.1.0-40-686", "6.10.11-686"},
	{"6.1.0-9-686-pae", "6.1.0-40-686-pae"},
	{"5.15.0-130-generic", "6.8.0-9-generic", "6.8.0-51-generic", "6.11.0-17-generic"},
	{"6.8.0-60-generic-64k"},
	{"6.8.0-1017-raspi", "6.8.0-1030-raspi"},
	{"6.1.0-rpi7-rpi-v8", "6.1.0-rpi8-rpi-v8", "6.6.20+rpt-rpi-v8", "6.6.51+rpt-rpi-v8", "6.12.25+rpt-rpi-v8"},
	{"6.1.0-rpi8-rpi-2712", "6.12.34+rpt-rpi-2712"},
	{"6.8.12-4-pve", "6.8.12-11-pve", "6.14.8-2-bpo12-pve", "6.14.8-2-pve"},
	{
		"4.18.0-553.el8_10.x86_64", "4.18.0-553.8.1.el8_10.x86_64", "5.14.0-70.13.1.el9_0.x86_64", "5.14.0-503.el9.x86_64",
		"5.14.0-503.14.1.el9_5.x86_64", "5.14.0-570.12.1.el9_6.x86_64", "6.11.4-301.fc41.x86_64",
	},
	{"5.14.0-503.14.1.el9_5.x86_64+debug", "5.14.0-570.12.1.el9_6.x86_64+debug"},
	{"4.18.0-553.rt7.342.el8_10.x86_64"},
	{"5.15.0-300.163.18.el9uek.x86_64", "5.15.0-306.177.4.el9uek.x86_64"},
	{"6.1.112-124.190.amzn2023.aarch64", "6.1.140-154.222.amzn2023.aarch64"},
	{"5.14.21-150500.55.83-default", "6.4.0-150600.23.7-default", "6.4.0-150600.23.25-default"},
	{"0-rescue-9f1c2b7e5a0d4c3e8b6f7a1d2c3e4f50"},
}

func TestNewestKernel(t *testing.T) {
	all := slices.Concat(realKernels...)
	for _, flavour := range realKernels {
		for i, running := range flavour {
			require.Equal(t, flavour[len(flavour)-1], newestKernel(running, all), "running %s", running)
			if i > 0 {
				require.Equal(t, running, newestKernel(flavour[i-1], flavour[:i+1]))
				require.Equal(t, running, newestKernel(running, flavour[:i+1]))
			}
		}
	}
}

func TestKernelThatIsReplacedInPlace(t *testing.T) {
	const running, next = "6.12.44-current-rockchip64", "6.12.58-current-rockchip64"
	with := func(paths ...string) *Machine {
		files := map[string]string{"proc/sys/kernel/osrelease": running}
		for _, path := range paths {
			files[path] = ""
		}
		return root(t, files)
	}
	require.Contains(t, with("boot/vmlinuz-"+next).PendingKernel(t.Context()), next)
	require.Contains(t, with("lib/modules/"+next+"/kernel/a.ko").PendingKernel(t.Context()), next)
	require.NotEmpty(t, with("boot/vmlinuz-6.6.1-current-rockchip64").PendingKernel(t.Context()), "after a rollback")
	require.Empty(t, with("boot/vmlinuz-6.13.0-1-arm64").PendingKernel(t.Context()), "the hoster provides the kernel")
	require.Empty(t, with("boot/vmlinuz-"+next, ".dockerenv").PendingKernel(t.Context()), "a container runs the kernel of its host")

	m := with("boot/vmlinuz-"+running, ".dockerenv")
	require.Empty(t, m.PendingKernel(t.Context()))
	require.NoError(t, os.Rename(m.Path("boot/vmlinuz-"+running), m.Path("boot/vmlinuz-"+next)))
	require.Contains(t, m.PendingKernel(t.Context()), next, "its image was only built in a container")
}

func TestLeftoverModulesAreNoKernelToBoot(t *testing.T) {
	const old, removed = "5.14.0-503.el9.x86_64", "5.14.0-570.el9.x86_64"
	m := root(t, map[string]string{"proc/sys/kernel/osrelease": removed, "lib/modules/" + removed + "/kernel/a.ko": "", "boot/vmlinuz-" + old: ""})
	require.Equal(t, old, m.NewestKernel())
}
