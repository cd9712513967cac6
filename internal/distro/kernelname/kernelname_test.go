package kernelname

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPackagesOfOneKernel(t *testing.T) {
	for version, names := range map[string]string{
		"6.12.90+deb13":   "linux-image-6.12.90+deb13-amd64 linux-headers-6.12.90+deb13-common linux-kbuild-6.12.90+deb13",
		"6.12.90+deb13.1": "linux-image-6.12.90+deb13.1-cloud-amd64 linux-headers-6.12.90+deb13.1-common linux-kbuild-6.12.90+deb13.1",
		"6.12.74+deb13+1": "linux-image-6.12.74+deb13+1-amd64-unsigned linux-kbuild-6.12.74+deb13+1",
		"6.1.0-9":         "linux-image-6.1.0-9-686 linux-image-6.1.0-9-686-pae linux-headers-6.1.0-9-common",
		"6.8.0-45":        "linux-image-unsigned-6.8.0-45-generic linux-hwe-6.8-headers-6.8.0-45 linux-modules-nvidia-535-6.8.0-45-generic",
		"6.1.0-rpi7":      "linux-image-6.1.0-rpi7-rpi-v8 linux-headers-6.1.0-rpi7-common-rpi",
		"6.14.8-2-bpo12":  "proxmox-kernel-6.14.8-2-bpo12-pve-signed proxmox-headers-6.14.8-2-bpo12-pve",
		"":                "linux-image-amd64 proxmox-kernel-6.8 linux-libc-dev libboost-regex1.74.0 gcc-12.2.0-base",
	} {
		for name := range strings.FieldsSeq(names) {
			require.Equal(t, version, VersionOf(name), name)
		}
	}
}

func FuzzSplit(f *testing.F) {
	f.Add("linux-image-6.12.90+deb13.1-cloud-amd64")
	f.Add("kernel-5.14.0-503.14.1.el9_5.x86_64+debug")
	f.Fuzz(func(t *testing.T, name string) {
		prefix, release := Split(name)
		if release.Version != "" {
			require.True(t, strings.HasPrefix(name, prefix+"-"+release.Version))
		}
		require.False(t, release.Older(release))
	})
}
