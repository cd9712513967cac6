package apt

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestReadsWhatAptWouldDo(t *testing.T) {
	require.Equal(t, []api.PackageChange{
		{Name: "libssl3", Arch: "i386", Installed: "3.0.1", Version: "3.0.2"},
		{Name: "linux-image-6.1.0-41-amd64", Arch: "amd64", Version: "6.1.158-1"},
		{Name: "libssl-dev", Installed: "3.0.1"},
	}, changesIn(`Reading package lists...
Inst libssl3:i386 [3.0.1] (3.0.2 Debian-Security:12/oldstable-security [i386]) []
Inst linux-image-6.1.0-41-amd64 (6.1.158-1 Debian:12.12/oldstable, Debian-Security:12 [amd64])
Remv libssl-dev [3.0.1]
Conf libssl3:i386 (3.0.2 Debian-Security:12/oldstable-security [i386])
`))
	known := map[string]policy{}
	parsePolicy(`tool:
  Installed: 1.0
  Candidate: 2.0
  Version table:
     2.0 500
        500 http://deb.example.org stable/main amd64 Packages
 *** 1.0 100
        100 /var/lib/dpkg/status
`, known)
	require.Equal(t, map[string]policy{"tool": {installed: "1.0", candidate: "2.0", versions: []version{
		{"2.0", 500, []string{"http://deb.example.org stable/main amd64 Packages"}, false}, {"1.0", 100, nil, false},
	}}}, known)
	const debug = "Calculating upgrade...  Installing linux-image-6.1.0-41-amd64:amd64 as Depends of linux-image-amd64:amd64\n"
	require.Equal(t, []string{"linux-image-amd64:amd64"}, rootsOf(debug, "linux-image-6.1.0-41-amd64"))
}

func TestRemovalForAMomentIsNoChange(t *testing.T) {
	steps := changesIn("Remv lib [1]\nRemv old [1]\nInst lib [1] (2 Debian [amd64])\n")
	require.Equal(t, []api.PackageChange{steps[2], steps[1]}, netChanges(steps))
}

func TestCauseNamesThePackage(t *testing.T) {
	for output, want := range map[string][2]string{
		`Setting up fragile (2.0) ...
no good
dpkg: error processing package fragile (--configure):
 installed fragile package post-installation script subprocess returned error exit status 1
E: Sub-process /usr/bin/dpkg returned an error code (1)`: {"install", "fragile: no good; installed fragile package post-installation script subprocess returned error exit status 1"},
		`dpkg: error processing archive /var/cache/apt/archives/large_2.0_all.deb (--unpack):
 cannot copy extracted data for './usr/share/large/data': failed to write (No space left on device)`: {"disk", "large: cannot copy extracted data for './usr/share/large/data': failed to write (No space left on device)"},
		"E: You don't have enough free space in /var/cache/apt/archives/.": {"disk", "You don't have enough free space in /var/cache/apt/archives/."},
		`Setting up waiting (2) ...
Setting up grub-pc:amd64 (2) ...
/dev/sda does not exist
run dpkg --configure -a
dpkg: error processing package grub-pc:amd64 (--configure):
 exit status 1`: {"install", "grub-pc: /dev/sda does not exist; run dpkg --configure -a; exit status 1"},
		`dpkg: dependency problems prevent configuration of meta:
dpkg: error processing package meta (--configure):
 dependency problems - leaving unconfigured
Unpacking 0ad (2) over (1) ...
dpkg: error processing archive /tmp/apt-dpkg-install-x1/07-0ad_1%3a2_all.deb (--unpack):
 trying to overwrite '/a'`: {"install", "0ad: trying to overwrite '/a'"},
		"all is well": {"install", ""},
	} {
		class, reason := (&Manager{}).Cause(output)
		require.Equal(t, want, [2]string{string(class), reason})
	}
}
