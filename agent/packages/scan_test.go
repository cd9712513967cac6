package packages

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/api"
	"redflag/internal/testing/tier"
)

// root lays out files below a directory of their own; a file in a directory named bin
// is a program.
func root(t *testing.T, files map[string]string) *Machine {
	t.Helper()
	s := Of(&system.System{Root: t.TempDir()})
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

func TestRebootPending(t *testing.T) {
	const build = "Linux version 6.1.0-9-amd64 (debian-kernel@lists.debian.org) (gcc-12) #1 SMP PREEMPT_DYNAMIC Debian 6.1.27-1 (2023-05-08)"
	kernels := func(more map[string]string) map[string]string {
		files := map[string]string{
			"usr/bin/apt-get": "", "var/lib/dpkg/status": "", "proc/sys/kernel/osrelease": "6.1.0-9-amd64\n", "proc/version": build,
			"boot/vmlinuz-6.1.0-9-amd64": "", "boot/vmlinuz-6.1.0-8-amd64": "", "boot/vmlinuz-6.1.0-40-cloud-amd64": "",
		}
		maps.Copy(files, more)
		return files
	}
	upgraded := "Package: linux-image-6.1.0-9-amd64\nStatus: install ok installed\nArchitecture: amd64\nMaintainer: x <x@example.invalid>\nVersion: 6.1.38-1\nDescription: x\n"
	for name, tc := range map[string]struct {
		files map[string]string
		want  *string
	}{
		"nobody knows":   {map[string]string{"etc/hostname": "x"}, nil},
		"debian, no":     {map[string]string{"usr/bin/apt-get": "", "var/lib/dpkg/status": ""}, new("")},
		"ubuntu, yes":    {map[string]string{"var/lib/dpkg/status": "", "run/reboot-required": "*** System restart required ***", "run/reboot-required.pkgs": "libc6\nlinux-base\n"}, new("upgraded packages need it: libc6 linux-base")},
		"newest kernel":  {kernels(nil), new("")},
		"newer kernel":   {kernels(map[string]string{"boot/vmlinuz-6.1.0-10-amd64": ""}), new("kernel 6.1.0-10-amd64 is installed, and 6.1.0-9-amd64 is running")},
		"same name":      {kernels(map[string]string{"var/lib/dpkg/status": upgraded}), new("version 6.1.38-1 of the kernel is installed, and 6.1.27-1 is running")},
		"fedora, no":     {map[string]string{"usr/bin/dnf": "#!/bin/sh\ntest \"$1 $2\" = 'needs-restarting --reboothint'\n"}, new("")},
		"fedora, yes":    {map[string]string{"usr/bin/dnf": "#!/bin/sh\necho Reboot is required to fully utilize these updates.\nexit 1\n"}, new("needs-restarting lists upgraded packages that need it")},
		"fedora, broken": {map[string]string{"usr/bin/dnf": "#!/bin/sh\necho Config error: Read-only file system >&2\nexit 1\n"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := root(t, tc.files)
			require.Equal(t, tc.want, s.rebootReason(t.Context()))
			if pending := s.RebootPending(t.Context()); tc.want == nil {
				require.Nil(t, pending)
			} else {
				require.Equal(t, *tc.want != "", *pending)
			}
		})
	}
}

// A scan shortly before a patch set must not determine whether a reboot is pending afterwards.
func TestRebootPendingFollowsThePackages(t *testing.T) {
	s := root(t, map[string]string{"var/lib/rpm/.rpm.lock": "", "usr/bin/dnf": "#!/bin/sh\necho Reboot is required\ntest ! -e \"${0%/usr/*}/var/lib/rpm/rpmdb.sqlite\"\n"})
	require.False(t, *s.RebootPending(t.Context()))
	require.NoError(t, os.WriteFile(s.Path("var/lib/rpm/rpmdb.sqlite"), nil, 0o600))
	require.True(t, *s.RebootPending(t.Context()))
}

const aptOutput = `Reading package lists...
Inst base-files [12.4+deb12u10] (12.4+deb12u12 Debian:12.12/oldstable [amd64])
Inst libssl3:i386 [3.0.15-1~deb12u1] (3.0.17-1~deb12u2 Debian-Security:12/oldstable-security [i386]) []
Inst linux-image-6.1.0-40-amd64 (6.1.153-1 Debian:12.12/oldstable [amd64])
Inst ../evil [1] (2 Debian:12 [amd64])
Conf base-files (12.4+deb12u12 Debian:12.12/oldstable [amd64])
`

const dnfOutput = `
bash.x86_64                     5.2.26-3.fc40                    updates
python3-pip-wheel.noarch        1:23.3.2-2.fc40                  fedora-security
Last metadata expiration check: 0:01:02 ago
Obsoleting Packages
grub2-tools.x86_64              1:2.06-123.fc40                  updates
`

const dnfTable = `Dependencies resolved.
Upgrading:
 bash               x86_64            5.2.26-3.fc40       updates         1.8 M
Installing dependencies:
 a-package-with-a-name-that-is-too-long
                    noarch            2:1.0-1.fc40        updates         5.8 k
 libnew             x86_64            2.0-1               updates          12 M
Installing weak dependencies:
 weak               x86_64            2.0-1               updates          12 M

Transaction Summary
`

func TestScanParsesAptAndDnf(t *testing.T) {
	const held = "Package: base-files\nStatus: hold ok installed\nArchitecture: amd64\nMaintainer: x <x@example.invalid>\nVersion: 12.4+deb12u10\nDescription: x\n"
	apt := root(t, map[string]string{"usr/bin/apt-get": "#!/bin/sh\ncat <<'E'\n" + aptOutput + "E\n", "var/lib/apt/lists/x": "", "var/lib/dpkg/status": held}).Scan(t.Context())
	require.Empty(t, apt.Problem)
	require.Equal(t, "apt", apt.Manager)
	require.Equal(t, 2, apt.Pending, "a package that is not installed is not outdated")
	require.Equal(t, 1, apt.Security)
	require.Equal(t, []api.PackageUpdate{
		{Name: "libssl3", Installed: "3.0.15-1~deb12u1", Candidate: "3.0.17-1~deb12u2", Arch: "i386", Security: true},
		{Name: "base-files", Installed: "12.4+deb12u10", Candidate: "12.4+deb12u12", Arch: "amd64", Held: true, Kept: api.KeptHold},
		{Name: "linux-image-6.1.0-40-amd64", Candidate: "6.1.153-1", Arch: "amd64", Auto: true},
	}, apt.Updates)

	dnf := root(t, map[string]string{
		"usr/bin/dnf":            "#!/bin/sh\ncase \"$*\" in *updateinfo*) echo 'FEDORA-2024-1 Important/Sec. bash-5.2.26-3.fc40.x86_64'; exit ;; *assumeno*) echo '" + dnfTable + "'; exit 1 ;; esac\ncat <<'E'\n" + dnfOutput + "E\nexit 100\n",
		"usr/bin/rpm":            "#!/bin/sh\nprintf 'bash.x86_64 5.2.26-2.fc40\\nbash.x86_64 5.2.26-1.fc40\\npython3-pip-wheel.noarch 1:23.3.2-1.fc40\\n'\n",
		"etc/yum.repos.d/a.repo": "[a]\nbaseurl=http://rpm.example.org/$releasever",
	}).Scan(t.Context())
	require.Empty(t, dnf.Problem)
	require.Equal(t, []string{"rpm.example.org"}, dnf.Sources)
	require.Equal(t, []api.PackageUpdate{
		{Name: "bash", Installed: "5.2.26-2.fc40", Candidate: "5.2.26-3.fc40", Arch: "x86_64", Security: true},
		{Name: "python3-pip-wheel", Installed: "1:23.3.2-1.fc40", Candidate: "1:23.3.2-2.fc40", Arch: "noarch", Security: true},
		{Name: "a-package-with-a-name-that-is-too-long", Candidate: "2:1.0-1.fc40", Arch: "noarch", Security: true, Auto: true},
		{Name: "libnew", Candidate: "2.0-1", Arch: "x86_64", Security: true, Auto: true},
	}, dnf.Updates)

	broken := root(t, map[string]string{"usr/bin/dnf": "#!/bin/sh\necho no cache >&2\nexit 1\n"}).Scan(t.Context())
	require.Contains(t, broken.Problem, "no cache")
	wordy := root(t, map[string]string{"usr/bin/dnf": "#!/bin/sh\nseq -s ' ' 400 >&2\nexit 1\n"}).Scan(t.Context())
	require.Regexp(t, ` 20 21 .*…$`, wordy.Problem, "a text that is cut says so")
}

// dnf5 answers as the source code of dnf 5.2 does.
const dnf5 = `#!/bin/sh
case "$*" in
*--color*|*--disableexcludes*) echo 'Unknown argument for command "dnf5".' >&2; exit 2 ;;
--version) printf 'dnf5 version 5.2.10.0\ndnf5 plugin API version 2.0\n' ;;
*check-update) echo 'bash.x86_64 5.2.32-2.fc41 updates'; exit 100 ;;
*updateinfo*) cat <<E ;;
Name          Type     Severity  Package                                Issued
FEDORA-2025-1 security Important bash-5.2.32-2.fc41.x86_64 2025-01-02 03:04:05
E
*upgrade) cat <<E; exit 1 ;;
Package           Arch   Version         Repository      Size
Upgrading:
 bash             x86_64 0:5.2.32-2.fc41 updates      8.2 MiB
   replacing bash x86_64 0:5.2.32-1.fc41 fedora       8.2 MiB
Installing dependencies:
 libnew           x86_64 0:2.0-1.fc41    updates     12.0 KiB
E
esac
`

func TestDnf5BesideThePythonPackageOfDnf4(t *testing.T) {
	const cache = "var/cache/libdnf5/updates-0123456789abcdef/"
	m := root(t, map[string]string{
		"usr/bin/dnf": dnf5, "usr/bin/rpm": "#!/bin/sh\necho bash.x86_64 5.2.32-1.fc41\n", "usr/lib/python3.13/site-packages/dnf/__init__.py": "",
		"usr/share/dnf5/repos.d/a.repo":    "[updates]\nenabled=0\nmirrorlist=https://mirrors.example.org/\n[testing]\nbaseurl=https://testing.example.org/\n",
		"etc/dnf/repos.override.d/99.repo": "[*]\nenabled=0\n[updates]\nenabled=1\n",
		cache + "mirrorlist":               "https://m1.example.org/41/\n", cache + "repodata/a-primary.xml.zck": "",
	})
	inv := m.Scan(t.Context())
	require.Empty(t, inv.Problem)
	require.Equal(t, []api.PackageUpdate{
		{Name: "bash", Installed: "5.2.32-1.fc41", Candidate: "5.2.32-2.fc41", Arch: "x86_64", Security: true},
		{Name: "libnew", Candidate: "2.0-1.fc41", Arch: "x86_64", Security: true, Auto: true},
	}, inv.Updates)
	require.Equal(t, []string{"m1.example.org"}, inv.Sources)
	require.Empty(t, inv.Caveat())
	enabled, err := m.Enable(t.Context(), "/opt/my tools/redflag", "/run/socket")
	require.NoError(t, err)
	require.Equal(t, []Enabled{{"dnf", "dnf 5 needs the package libdnf5-plugin-actions"}}, enabled)
	action, _ := m.Fact("etc/dnf/libdnf5-plugins/actions.d/redflag.actions")
	require.Contains(t, action, `:/opt/my\ tools/redflag dnf5-action --socket /run/socket`)
	require.NoFileExists(t, m.Path("usr/lib/python3.13/site-packages/dnf-plugins/redflag.py"))
}

func TestNewZypperPassesThePluginBy(t *testing.T) {
	for library, bypass := range map[string]bool{"usr/lib64/libzypp.so.1735.3.15": false, "usr/lib64/libzypp.so.1735.3.16": true, "usr/lib/x86_64-linux-gnu/libzypp.so.1800.0.0": true} {
		enabled, err := root(t, map[string]string{"usr/bin/zypper": "#!/bin/sh\n", library: ""}).Enable(t.Context(), "/usr/bin/redflag", "/run/socket")
		require.NoError(t, err)
		require.Equal(t, bypass, enabled[0].Bypass != "", library)
	}
}

func TestAmazonLinuxIsFixedToItsRelease(t *testing.T) {
	files := map[string]string{
		"usr/bin/dnf": "#!/bin/sh\ncase \"$*\" in *repoquery*) echo x86_64; esac\n", "etc/os-release": "ID=\"amzn\"\nVERSION_ID=\"2023\"\n",
		"etc/yum.repos.d/a.repo": "[amazonlinux]\nmirrorlist=https://repos.example.org/core/mirrors/$releasever/$basearch/mirror.list\n",
		"var/cache/dnf/amazonlinux-0123456789abcdef/repodata/primary.xml.gz": "",
	}
	require.Equal(t, api.CaveatFixed, root(t, files).Scan(t.Context()).Caveat().Cause)
	files["etc/dnf/vars/releasever"] = "latest\n"
	require.Empty(t, root(t, files).Scan(t.Context()).Caveat())
}

// TestScanOfThisMachine asks the real package manager, which changes nothing.
func TestScanOfThisMachine(t *testing.T) {
	tier.Release(t, "takes the longer the more updates this machine lacks")
	tier.Programs(t, "apt-get")
	// Containers switch off the cache of apt, and every call then reads all lists.
	cache := []string{"-o", "Dir::Cache::pkgcache=" + filepath.Join(t.TempDir(), "pkgcache.bin")}
	s := Of(&system.System{Apt: cache})
	if lists, _ := filepath.Glob("/var/lib/apt/lists/*_Packages*"); len(lists) == 0 {
		tier.Missing(t, "apt has no lists on this machine")
	}
	inv := s.Scan(t.Context())
	require.Empty(t, inv.Problem)
	require.Equal(t, "apt", inv.Manager)
	require.NotEmpty(t, inv.OS.ID)
	require.NotNil(t, s.PackageLocked())
	output, err := exec.Command("apt-get", append(cache, "--simulate", "--ignore-hold", "-o", "Debug::NoLocking=true", "dist-upgrade")...).Output()
	require.NoError(t, err)
	want := 0
	for line := range strings.Lines(string(output)) {
		if strings.HasPrefix(line, "Inst ") {
			want++
		}
	}
	require.Len(t, inv.Updates, min(want, api.MaxUpdates), "every package that apt would upgrade is found")
	for _, u := range inv.Updates {
		require.NotEmpty(t, u.Arch, u.Name)
		require.True(t, api.ValidSHA256(u.SHA256), u.Name)
		require.Positive(t, u.Size, u.Name)
	}
}

func TestScanNamesTheRepositoryThatDnfSkips(t *testing.T) {
	inv := root(t, map[string]string{
		"usr/bin/dnf":            "#!/bin/sh\ncase \"$*\" in *unavailable=0*--repo=fixes*) echo 'Error: no cache' >&2; exit 1 ;; *repoquery*) echo x86_64; esac\n",
		"etc/yum.repos.d/a.repo": "[base]\nbaseurl=https://rpm.example.org/base\n[fixes]\nbaseurl=https://rpm.example.org/fixes\n",
		"var/cache/dnf/base-0123456789abcdef/repodata/primary.xml.gz":  "",
		"var/cache/dnf/fixes-0123456789abcdef/repodata/primary.xml.gz": "",
	}).Scan(t.Context())
	require.Equal(t, api.CaveatOldLists, inv.Caveat().Cause)
	require.Regexp(t, "^fixes: .*Error: no cache", inv.Caveat().Reason)
	require.Equal(t, api.SourceStatus{Name: "base"}, inv.SourceStatus[1])
}
