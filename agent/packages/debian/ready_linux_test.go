package debian

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/base/durable"
)

// record returns a package in dpkg's database. edits are pairs of old and new text.
func record(name string, edits ...string) string {
	const fields = "\nStatus: install ok installed\nArchitecture: amd64\nVersion: 1.0\nMaintainer: m\nDescription: d\n\n"
	return "Package: " + name + strings.NewReplacer(edits...).Replace(fields)
}

func requireReason(t *testing.T, reasons []string, want string) {
	t.Helper()
	require.Len(t, reasons, 1, want)
	require.Contains(t, reasons[0], want)
}

func TestUnsupportedSteps(t *testing.T) {
	sys := bookworm(t, nil).System
	for want, u := range map[string]Upgrade{
		"one release at a time": {From: "bullseye", To: "trixie"},
		"is not newer":          {From: "trixie", To: "bookworm"},
		"no stable release":     {To: "trixie"},
		"knows only":            {From: "trixie", To: "forky"},
	} {
		u.System = sys
		require.ErrorContains(t, u.Supported(), want)
	}
}

func TestObstaclesAndTheirRemedies(t *testing.T) {
	const (
		debconf    = "var/cache/debconf/config.dat"
		core       = "boot/grub/i386-pc/core.img"
		interfaces = "etc/network/interfaces"
	)
	for want, c := range map[string]struct{ cause, remedy tree }{
		"do-release-upgrade": {cause: tree{"etc/os-release": "ID=ubuntu"}},
		"Raspberry Pi OS":    {cause: tree{"etc/rpi-issue": ""}},
		"Proxmox":            {cause: tree{"usr/bin/pveversion": ""}},
		"merged /usr":        {cause: tree{"etc/unsupported-skip-usrmerge-conversion": ""}},
		"architecture i386":  {tree{status: record("dpkg", "amd64", "i386")}, tree{status: record("dpkg") + record("libc6", "amd64", "i386")}},
		"till is held":       {tree{status: record("till", "install ok", "hold ok")}, tree{status: record("till")}},
		"half-way installed": {tree{status: record("till", "installed", "unpacked")}, tree{status: record("till")}},
		"refuses logins": {
			tree{status: record("openssh-server", "1.0", "1:9.2p1-2+deb12u6")},
			tree{status: record("openssh-server", "1.0", "1:9.2p1-2+deb12u10")},
		},
		"GRUB's disk /dev/sdb": {
			tree{status: record("grub-pc"), core: "", "dev/sda": "", debconf: "Name: grub-pc/install_devices\nValue: /dev/sda, /dev/sdb\n"},
			tree{"dev/sdb": ""},
		},
		"GRUB does not know": {
			tree{status: record("grub-pc"), core: "", debconf: "Name: grub-pc/install_devices\n\nName: other\nValue: x\n"},
			tree{debconf: "Name: grub-pc/install_devices_empty\nValue: true\n"},
		},
		"GRUB's disk /dev/sda15": {
			tree{status: record("shim-signed"), "usr/lib/grub/grub-multi-install": "", "sys/firmware/efi/systab": "", debconf: "Name: grub-efi/install_devices\nValue: /dev/sda15\n"},
			tree{"dev/sda15": ""},
		},
		"grub-cloud-arm64": {
			tree{status: record("dpkg", "amd64", "arm64"), "etc/cloud-release": "", "sys/firmware/efi/systab": ""},
			tree{"etc/grub.d/enable_cloud": ""},
		},
		"MariaDB was not shut down": {
			tree{status: record("mariadb-server"), "etc/mysql/mariadb.conf.d/50-server.cnf": "datadir = /srv/db\n", "srv/db/ibtmp1": ""},
			tree{"proc/812/comm": "mariadbd\n"},
		},
		"sysctl.conf": {
			tree{status: record("systemd"), "etc/sysctl.conf": "net.ipv4.ip_forward=1\n"},
			tree{"etc/sysctl.conf": "\n#net.ipv4.ip_forward=1\n"},
		},
		"encrypted disk data": {
			tree{"etc/crypttab": "data /dev/sdb none plain\nswap /dev/sdc /dev/urandom plain,swap\nroot /dev/sda2 none luks\n"},
			tree{"etc/crypttab": "data /dev/sdb none plain,cipher=aes-cbc-essiv:sha256,size=256,hash=ripemd160\n"},
		},
		"interface eno1": {
			tree{"sys/class/net/eno1/device/driver": "-> ../drivers/i40e", interfaces: "auto eno1.10\n"},
			tree{"etc/systemd/network/10-eno1.link": "[Link]\nName=eno1\n"},
		},
		"interface enp1s0": {
			tree{"sys/class/net/enp1s0/device/firmware_node/sun": "2\n", "sys/class/net/ens3/device/firmware_node/sun": "3\n", interfaces: "auto enp1s0 ens3\n"},
			tree{"proc/cmdline": "ro net.naming-scheme=v252\n"},
		},
	} {
		u := bookworm(t, c.cause)
		requireReason(t, u.Obstacles(t.Context()), want)
		if c.remedy != nil {
			c.remedy.write(t, u)
			require.Empty(t, u.Obstacles(t.Context()), want)
		}
	}
}

func TestMissingDiskMattersOnlyIfGRUBWouldUseIt(t *testing.T) {
	const (
		debconf = "var/cache/debconf/config.dat"
		efiDisk = "Name: grub-efi/install_devices\nValue: /dev/gone\n"
	)
	bios := tree{status: record("grub-pc", "1.0", "2.12-1ubuntu7"), "boot/grub/i386-pc/core.img": "", debconf: "Name: grub-pc/install_devices\nValue: /dev/gone\n"}
	bios[".dockerenv"] = "" // an image that was built with Docker may have it
	efi := tree{status: record("shim-signed"), "usr/lib/grub/grub-multi-install": "", "sys/firmware/efi/systab": "", debconf: efiDisk}
	for name, c := range map[string]struct{ cause, exception tree }{
		"Ubuntu 22.04": {bios, tree{status: record("grub-pc", "1.0", "2.06-2ubuntu7.2")}},
		"cloud image":  {efi, tree{debconf: efiDisk + "\nName: grub-efi/cloud_style_installation\nValue: true\n"}},
	} {
		u := bookworm(t, c.cause)
		plan := &patchset.Plan{Changes: installing("grub-pc", "shim-signed").Changes}
		reasons, err := Unsafe(t.Context(), u.System, u.Database, plan)
		require.NoError(t, err)
		require.Len(t, reasons, 2, name)

		c.exception.write(t, u)
		reasons, err = Unsafe(t.Context(), u.System, u.Database, plan)
		require.NoError(t, err)
		require.Empty(t, reasons, name)
	}
}

func installing(names ...string) (p Plan) {
	for _, name := range names {
		p.Changes = append(p.Changes, api.PackageChange{Name: name, Installed: "1.0", Version: "2.0"})
	}
	return p
}

func removing(name string) Plan {
	return Plan{Changes: []api.PackageChange{{Name: name, Installed: "1.0"}}}
}

func TestPlanObstacles(t *testing.T) {
	for want, c := range map[string]struct {
		files     tree
		bad, good Plan
	}{
		"remove openssh-server": {nil, removing("openssh-server"), removing("libssl3")},
		"Dovecot":               {nil, installing("dovecot-core"), installing("nginx")},
		"keep its release":      {tree{status: record("base-files")}, installing("till"), installing("base-files")},
		"no new kernel":         {tree{status: record("linux-image-6.1.0-9-amd64")}, Plan{}, installing("linux-image-6.12.43+deb13-amd64")},
		"non-free-firmware":     {tree{status: record("firmware-realtek")}, Plan{}, installing("firmware-realtek")},
		"samba-ad-dc": {
			tree{status: record("samba"), "etc/samba/smb.conf": "[global]\n\tserver role = active directory domain controller\n"},
			installing("samba"), installing("samba", "samba-ad-dc"),
		},
		"systemd-cryptsetup": {tree{"etc/crypttab": "data /dev/sdb /key luks"}, installing("systemd"), installing("systemd", "systemd-cryptsetup")},
	} {
		u := bookworm(t, c.files)
		requireReason(t, u.PlanObstacles(t.Context(), c.bad), want)
		require.Empty(t, u.PlanObstacles(t.Context(), c.good), want)
	}
}

func TestKernelAndFirmwareFromElsewhereAreNoObstacle(t *testing.T) {
	u := bookworm(t, tree{status: record("linux-image-6.6.31-board") + record("linux-image-6.1.0-rpi7-rpi-v8") + record("firmware-realtek", "1.0", "20250410-2")})
	require.Empty(t, u.PlanObstacles(t.Context(), Plan{}))
}

func TestNeedsOfOneFileSystemAddUp(t *testing.T) {
	u := bookworm(t, tree{"boot/initrd.img-6.1": ""})
	free, _, err := durable.DiskSpace(u.System.Root)
	require.NoError(t, err)
	p := Plan{Dir: u.System.Root, Download: free / 5 * 3}
	require.Empty(t, u.PlanObstacles(t.Context(), p))
	p.Growth = p.Download
	requireReason(t, u.PlanObstacles(t.Context(), p), "free space")

	require.NoError(t, os.Truncate(u.System.Path("boot/initrd.img-6.1"), free/2)) // a sparse file
	requireReason(t, u.PlanObstacles(t.Context(), installing("linux-image-6.12.43+deb13-amd64")), "/boot")
}
