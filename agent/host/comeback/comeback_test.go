package comeback

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/host/workloads"
)

// machineWith takes pairs of a file's name and its content.
func machineWith(t *testing.T, files ...string) *system.System {
	t.Helper()
	sys := &system.System{Root: t.TempDir()}
	files = append([]string{"proc/cmdline", "BOOT_IMAGE=/vmlinuz ro"}, files...)
	for i := 0; i < len(files); i += 2 {
		require.NoError(t, os.MkdirAll(filepath.Dir(sys.Path(files[i])), 0o700))
		require.NoError(t, os.WriteFile(sys.Path(files[i]), []byte(files[i+1]), 0o600))
	}
	return sys
}

func luksHeader(token string) string {
	const magic = "LUKS\xba\xbe\x00\x02"
	return magic + strings.Repeat("\x00", 4096-len(magic)) + `{"keyslots": {}, "tokens": {` + token + "}}\x00\x00"
}

func TestPassphrase(t *testing.T) {
	const (
		crypttab, device = "etc/crypttab", "dev/disk/by-uuid/1"
		root, tpm        = "root UUID=1 none luks,discard", "root UUID=1 none tpm2-device=auto"
		clevis, dracut   = "usr/lib/dracut/modules.d/60clevis/module-setup.sh", "usr/bin/dracut"
		menu, kernels    = "boot/grub/grub.cfg", "### BEGIN /etc/grub.d/10_linux ###\n"
		unlock           = "\tcryptomount -u 1\n"
	)
	for name, c := range map[string]struct {
		files []string
		asks  bool
	}{
		"no encryption":            {nil, false},
		"the installer's root":     {[]string{crypttab, root}, true},
		"a container":              {[]string{crypttab, root, ".dockerenv", ""}, false},
		"swap, a key file, sticks": {[]string{crypttab, "swap /dev/sda2 /dev/urandom swap\nsrv UUID=2 /etc/key luks\nusb UUID=3 none noauto\nb UUID=4 - nofail"}, false},
		"a root with nofail":       {[]string{crypttab, root + ",nofail", "proc/mounts", "/dev/mapper/root / ext4 rw 0 0"}, true},
		"systemd's own key file":   {[]string{crypttab, root, "etc/cryptsetup-keys.d/root.key", "key"}, false},
		"a script with a key":      {[]string{crypttab, root + ",keyscript=/lib/mandos/plugin-runner"}, false},
		"a script that asks":       {[]string{crypttab, "root UUID=1 /etc/key.gpg keyscript=decrypt_gnupg"}, true},
		"a security key":           {[]string{crypttab, root + ",fido2-device=auto"}, true},
		"a TPM":                    {[]string{crypttab, tpm, dracut, "", device, luksHeader(`"0": {"type": "systemd-tpm2"}`)}, false},
		"a TPM with a PIN":         {[]string{crypttab, tpm, dracut, "", device, luksHeader(`"0": {"type": "systemd-tpm2", "tpm2-pin": true}`)}, true},
		"a TPM in the arguments":   {[]string{crypttab, root, dracut, "", "proc/cmdline", "rd.luks.options=1=tpm2-device=auto"}, false},
		"Clevis":                   {[]string{crypttab, root, clevis, "", device, luksHeader(`"0": {"type": "clevis"}`)}, false},
		"Clevis is only installed": {[]string{crypttab, root, clevis, "", device, luksHeader("")}, true},
		"Clevis is not installed":  {[]string{crypttab, root, device, luksHeader(`"0": {"type": "clevis"}`)}, true},
		"an encrypted /boot":       {[]string{crypttab, "root UUID=1 /crypto_keyfile.bin luks", menu, kernels + unlock}, true},
		"another system's /boot":   {[]string{menu, kernels + "### END /etc/grub.d/10_linux ###\n" + unlock}, false},
	} {
		check := Check{System: machineWith(t, c.files...)}
		require.Equal(t, c.asks, len(check.Fatal()) > 0, name)
		check.Despite = []Kind{Passphrase}
		require.Empty(t, check.All(t.Context()), name)
	}
}

func TestRootThatForgets(t *testing.T) {
	const overlay = "overlayroot / overlay rw,upperdir=/media/root-rw/overlay 0 0\n"
	const inMemory = "tmpfs-root /media/root-rw tmpfs rw 0 0\n" + overlay
	for mounts, forgets := range map[string]bool{
		"/dev/sda1 / ext4 rw 0 0": false,
		inMemory:                  true,
		inMemory + "/dev/sda3 /var/lib ext4 rw 0 0":        false,
		"/dev/sda2 /media/root-rw ext4 rw 0 0\n" + overlay: false,
		overlay: false,
	} {
		check := Check{System: machineWith(t, "proc/mounts", mounts, "media/root-rw/overlay/file", ""), DataDir: "/var/lib/redflag-agent"}
		require.Equal(t, forgets, len(check.All(t.Context())) > 0, mounts)
	}
}

// server has a line for each unit, with the properties that differ from those of a loaded unit that runs.
const server = `multi-user.target UnitFileState=static
ssh.socket UnitFileState=enabled RequiredBy=ssh.service
ssh.service UnitFileState=disabled TriggeredBy=ssh.socket
docker.service UnitFileState=enabled WantedBy=multi-user.target
containerd.service UnitFileState=disabled WantedBy=docker.service
qemu-guest-agent.service UnitFileState=disabled WantedBy=dev-vport.device
rpc-statd.service UnitFileState=static FragmentPath=/usr/lib/systemd/system/rpc-statd.service InactiveExitTimestampMonotonic=900
by-cron.service UnitFileState=static FragmentPath=/etc/systemd/system/by-cron.service InactiveExitTimestampMonotonic=50
rtkit-daemon.service UnitFileState=disabled BusName=org.freedesktop.RealtimeKit1
getty@tty2.service UnitFileState=disabled
run-u7.service UnitFileState=transient
systemd-networkd.service UnitFileState=enabled-runtime
exim4.service UnitFileState=generated SourcePath=/etc/init.d/exim4 WantedBy=multi-user.target
pgsql.service UnitFileState=disabled DropInPaths=/run/systemd/system/pgsql.service.d/50-pacemaker.conf
backup.service UnitFileState=disabled Type=oneshot
idle.service UnitFileState=disabled ActiveState=inactive
removed.service LoadState=not-found
lost.service UnitFileState=disabled
lost-database.service UnitFileState=disabled RequiredBy=lost.service
lost-bus.service UnitFileState=disabled BusName=org.freedesktop.NetworkManager
lost-own.service UnitFileState=static FragmentPath=/etc/systemd/system/lost-own.service InactiveExitTimestampMonotonic=900
lost-pod.service UnitFileState=generated SourcePath=/etc/containers/systemd/lost-pod.container
lost-web.socket UnitFileState=disabled RequiredBy=lost-web.service
lost-web.service UnitFileState=disabled TriggeredBy=lost-web.socket`

func TestOnlyServicesThatNothingStartsCount(t *testing.T) {
	var shown strings.Builder
	for line := range strings.Lines(server) {
		for _, usual := range []string{"LoadState=loaded", "ActiveState=active"} {
			if key, _, _ := strings.Cut(usual, "="); !strings.Contains(line, key) {
				shown.WriteString(usual + "\n")
			}
		}
		shown.WriteString("Id=" + strings.Join(strings.Fields(line), "\n") + "\n\n")
	}
	sys := machineWith(t, "usr/share/dbus-1/system-services/org.freedesktop.RealtimeKit1.service", "")
	all := &units{sys: sys, byName: parseUnits(shown.String()), booted: 100 * time.Microsecond}
	require.Equal(t, []string{"lost-bus.service", "lost-database.service", "lost-own.service", "lost-pod.service", "lost-web.service", "lost.service"}, all.unstartedServices())
}

func TestContainerOfAUnit(t *testing.T) {
	till := workloads.Workload{Service: system.Service{Name: workloads.ContainerName("till")}, Engine: "docker"}
	composed := origin{Labels: map[string]string{"com.docker.compose.project": "shop"}}
	require.True(t, origin{}.isStartedBy([]string{"{ argv[]=/usr/bin/docker run --name=till shop ; }"}, till))
	require.True(t, composed.isStartedBy([]string{"{ argv[]=/usr/bin/docker compose up ; }"}, till))
	require.False(t, composed.isStartedBy([]string{"{ argv[]=/usr/bin/dockerd -H fd:// ; }", "{ argv[]=/usr/bin/docker start till-2 ; }"}, till))
}

func TestObstacleStaysWhileSystemdIsSilent(t *testing.T) {
	service, backup := Obstacle{Kind: Services}, Obstacle{Kind: Inhibitors}
	require.Equal(t, Obstacles{service}, Obstacles{service, backup}.Remaining(Obstacles{{Kind: Unknown}}))
	require.Empty(t, Obstacles{service}.Remaining(Obstacles{backup}))
}

const inhibitors = `a(ssssuu) 5 "shutdown" "till" "user session inhibited" "block" 1000 1844 ` +
	`"shutdown" "Unattended Upgrades Shutdown" "Stop ongoing upgrades" "delay" 0 712 ` +
	`"handle-power-key" "gdm" "GNOME handling keypresses" "block" 120 900 "shutdown" "editor" "unsaved" "block-weak" 1000 5 ` +
	`"sleep:shutdown" "caf\303\251" "\"today\'s\" sales" "block" 0 4242`

func TestOnlyInhibitorsThatBlockAShutdownCount(t *testing.T) {
	require.Len(t, parseInhibitors(inhibitors), 2, "systemd 257 heeds that of the desktop too")
	found := obstaclesAmong(parseInhibitors(inhibitors))
	require.Len(t, found, 1)
	require.Equal(t, `"café" inhibits a shutdown: "\"today's\" sales"`, found[0].Reason)
}

func FuzzAnswers(f *testing.F) {
	f.Add(inhibitors)
	f.Add("Id=a.service\nWantedBy=a.service\nActiveState=active\n\n")
	f.Fuzz(func(t *testing.T, out string) {
		require.NotContains(t, obstaclesAmong(parseInhibitors(out)).String(), "\n")
		(&units{sys: &system.System{}, byName: parseUnits(out)}).unstartedServices()
	})
}
