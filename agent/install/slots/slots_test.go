package slots

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBootedSlot(t *testing.T) {
	two := &SWUpdate{Slots: map[string]string{"stable,copy1": "root=/dev/mmcblk0p2", "stable,copy2": "root=/dev/mmcblk0p3"}}
	for cmdline, writes := range map[string]string{
		"console=ttymxc0,115200 root=/dev/mmcblk0p2 rootwait ro\n": "stable,copy2",
		"root=/dev/mmcblk0p2 rootfstype=ext4 root=/dev/mmcblk0p3":  "stable,copy1",
		"root=/dev/mmcblk0p2 root=/dev/nfs":                        "",
		"root=/dev/mmcblk0p21":                                     "",
		"root=PARTUUID=6c586e13-02":                                "",
	} {
		slot, err := two.bootedSlot(cmdline)
		if writes == "" {
			require.ErrorContains(t, err, "does not say which slot", cmdline)
			continue
		}
		require.NoError(t, err)
		argv := two.command("image.swu", slot).Argv
		require.Equal(t, []string{"-e", writes}, argv[len(argv)-2:], cmdline)
	}
}

func TestChangedVariables(t *testing.T) {
	before := parseVariables("bootcmd=run a;\n  setenv bootargs root=1\nzone=a\ngone=1\nbootcount=0\n")
	after := parseVariables("bootcmd=run a;\n  setenv bootargs root=2\nzone=b\nupgrade_available=1\nbootcount=1\n")
	require.Equal(t, []string{"gone", "zone", "bootcount", "upgrade_available"}, changedVariables(before, after))
}

func FuzzOutput(f *testing.F) {
	f.Add("RAUC_BOOT_PRIMARY='rootfs.1'\nRAUC_SYSTEM_SLOTS='rootfs.1 rootfs.0'\nRAUC_SLOT_STATE_2='booted'\n")
	f.Add("ro root=/dev/sda2")
	f.Fuzz(func(t *testing.T, text string) {
		if booted, _, err := parseStatus(text); err == nil {
			require.NotEmpty(t, booted)
		}
		if slot, err := (&SWUpdate{}).bootedSlot(text); err == nil {
			require.Contains(t, text, slot)
		}
	})
}
