package system

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// root lays out files below a directory of their own; a file in a directory named bin
// is a program.
func root(t *testing.T, files map[string]string) *System {
	t.Helper()
	s := &System{Root: t.TempDir()}
	for path, content := range files {
		mode := os.FileMode(0o644)
		if strings.Contains(path, "bin/") {
			mode = 0o755
		}
		require.NoError(t, os.MkdirAll(filepath.Dir(s.Path(path)), 0o755))
		require.NoError(t, os.WriteFile(s.Path(path), []byte(content), mode))
	}
	return s
}

func TestPower(t *testing.T) {
	const dir = "sys/class/power_supply/"
	for name, tc := range map[string]struct {
		files   map[string]string
		battery *bool
		percent int
	}{
		"nothing is known":     {map[string]string{"etc/hostname": "x"}, nil, -1},
		"a server":             {map[string]string{dir + "AC/type": "Mains\n", dir + "AC/online": "1\n"}, new(false), -1},
		"a laptop on the road": {map[string]string{dir + "AC/type": "Mains", dir + "AC/online": "0", dir + "BAT0/type": "Battery", dir + "BAT0/status": "Discharging", dir + "BAT0/capacity": "41\n"}, new(true), 41},
		"a laptop at a desk":   {map[string]string{dir + "ucsi/type": "USB", dir + "ucsi/online": "1", dir + "BAT0/type": "Battery", dir + "BAT0/capacity": "80", dir + "BAT1/type": "Battery", dir + "BAT1/capacity": "60"}, new(false), 70},
		"a tablet":             {map[string]string{dir + "b/type": "Battery", dir + "b/status": "Discharging", dir + "b/capacity": "7"}, new(true), 7},
		"a mouse":              {map[string]string{dir + "m/type": "Battery", dir + "m/scope": "Device", dir + "m/status": "Discharging", dir + "m/capacity": "7"}, new(false), -1},
		"an empty bay":         {map[string]string{dir + "b/type": "Battery", dir + "b/present": "0"}, new(false), -1},
	} {
		t.Run(name, func(t *testing.T) {
			battery, percent := root(t, tc.files).Power()
			require.Equal(t, tc.battery, battery)
			if tc.percent < 0 {
				require.Nil(t, percent)
			} else {
				require.Equal(t, tc.percent, *percent)
			}
		})
	}
}

func TestOutdatedServices(t *testing.T) {
	const libssl = "7f0000000000-7f0000001000 r-xp 00000000 fe:00 42 /usr/lib/x86_64-linux-gnu/libssl.so.3"
	s := root(t, map[string]string{
		"proc/1/cgroup": "0::/init.scope\n", "proc/1/maps": libssl + " (deleted)\n",
		"proc/20/cgroup": "0::/system.slice/ssh.service\n", "proc/20/maps": libssl + " (deleted)\n",
		"proc/21/cgroup": "0::/system.slice/nginx.service\n", "proc/21/maps": libssl + "\n",
		"proc/22/cgroup": "1:name=systemd:/system.slice/system-getty.slice/getty@tty1.service\n", "proc/22/maps": libssl + " (deleted)\n",
		"proc/23/cgroup": "0::/system.slice/db.service\n", "proc/23/maps": strings.Replace(libssl, "r-xp", "rw-p", 1) + " (deleted)\n",
		"proc/24/cgroup": "0::/system.slice/jit.service\n", "proc/24/maps": "7f00-7f01 r-xp 00000000 00:01 7 /memfd:jit (deleted)\n",
		"proc/25/cgroup": "0::/user.slice/user-0.slice/session-1.scope\n", "proc/25/maps": libssl + " (deleted)\n",
	})
	found, unknown := s.OutdatedServices()
	require.Equal(t, []string{"getty@tty1.service", "ssh.service"}, found)
	require.False(t, unknown)
	require.NoError(t, os.RemoveAll(s.Path("proc/1")))
	_, unknown = s.OutdatedServices()
	require.True(t, unknown, "/proc is mounted with hidepid")
}

func TestLinkMetered(t *testing.T) {
	ask := func(answer string) map[string]string {
		return map[string]string{
			"run/NetworkManager/x": "",
			"usr/bin/busctl":       "#!/bin/sh\ncase \"$*\" in *org.freedesktop.NetworkManager\\ Metered) echo '" + answer + "' ;; *) exit 2 ;; esac\n",
		}
	}
	require.Nil(t, root(t, nil).LinkMetered(t.Context()))
	for answer, want := range map[string]*bool{"u 0": nil, "u 1": new(true), "u 2": new(false), "u 3": new(true), "u 4": new(false), "rubbish": nil} {
		require.Equal(t, want, root(t, ask(answer)).LinkMetered(t.Context()), answer)
	}
	s := root(t, ask("u 1"))
	s.Metered = new(false)
	require.Equal(t, new(false), s.LinkMetered(t.Context()), "what is configured wins")
}

func TestFacts(t *testing.T) {
	s := root(t, map[string]string{
		"etc/os-release":            "# a comment\nPRETTY_NAME=\"A \\\"fine\\\" system\"\nID=debian\nVERSION_ID='12'\nbroken\n",
		"proc/sys/kernel/osrelease": "6.1.0-18-amd64\n",
	})
	f := s.Facts()
	require.Equal(t, `A "fine" system`, f.Name)
	require.Equal(t, []string{"debian", "12", "6.1.0-18-amd64"}, []string{f.ID, f.Version, f.Kernel})
	require.NotEmpty(t, f.Arch)
}

func TestBaseCodename(t *testing.T) {
	for release, want := range map[string]string{
		"ID=debian\nVERSION_ID=12\nVERSION_CODENAME=bookworm":         "bookworm",
		"ID=debian\nVERSION_CODENAME=forky":                           "",
		"ID=devuan\nVERSION_ID=5\nVERSION_CODENAME=daedalus":          "",
		"ID=linuxmint\nVERSION_CODENAME=wilma\nUBUNTU_CODENAME=noble": "noble",
	} {
		require.Equal(t, want, baseCodename(parseRelease(release)), release)
	}
}
