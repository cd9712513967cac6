package debian

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"redflag/agent/host/boot"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/distro/kernelname"
)

const (
	mebibyte = 1 << 20
	// reserveUsr is for dpkg, which unpacks a package beside its old version. reserveVar is for its
	// database, logs, and the tree from which an initramfs is made.
	reserveUsr = 256 * mebibyte
	reserveVar = 256 * mebibyte
)

// fileSystem is a file system, and the bytes that the upgrade needs in some of its directories.
type fileSystem struct {
	dirs             []string
	free, size, need int64
}

// space finds the file systems that are too full. Those of equal size count as one, which also holds for
// the subvolumes of btrfs, whose device numbers differ.
func (m machine) space(p Plan) (reasons []string) {
	var all []fileSystem
	for _, need := range []struct {
		dir   string
		bytes int64
	}{
		{m.Path("usr"), max(p.Growth, 0) + reserveUsr},
		{m.Path("var"), reserveVar},
		{m.Path("boot"), m.bootSpace(p)},
		{p.Dir, p.Download},
	} {
		if need.bytes == 0 {
			continue
		}
		free, size, err := durable.DiskSpace(need.dir)
		if err != nil {
			reasons = append(reasons, fmt.Sprintf("the free space in %s is unknown: %v", need.dir, err))
			continue
		}
		i := slices.IndexFunc(all, func(f fileSystem) bool { return f.size == size })
		if i < 0 {
			i = len(all)
			all = append(all, fileSystem{size: size, free: free})
		}
		all[i].dirs = append(all[i].dirs, need.dir)
		all[i].free = min(all[i].free, free)
		all[i].need += need.bytes
	}
	for _, f := range all {
		if f.free < f.need {
			reasons = append(reasons, fmt.Sprintf("the upgrade needs %d MiB of free space for %s, and there are %d MiB: remove files or old kernels",
				f.need/mebibyte+1, strings.Join(f.dirs, ", "), f.free/mebibyte))
		}
	}
	return reasons
}

// bootSpace allows each new kernel with its initramfs twice the present size, and one more for an initramfs that is rebuilt.
func (m machine) bootSpace(p Plan) int64 {
	if p.kernels() == 0 {
		return 0
	}
	return (2*p.kernels() + 1) * (m.largest("boot/vmlinu[xz]-*") + m.largest("boot/initrd.img-*"))
}

// kernelRoom returns a reason if /boot cannot take the plan's new kernels, with files as large as the running one's. Unlike
// bootSpace it has no margin, which would keep security updates from machines that can install them. unused are removed first.
func (m machine) kernelRoom(p Plan, unused []api.PackageChange) string {
	bytesOf := func(release string) int64 {
		sizes := boot.Of(m.System).Installed(release).Sizes()
		return sizes.Image + sizes.Initramfs
	}
	free, _, err := durable.DiskSpace(m.Path("boot"))
	if err != nil {
		return ""
	}
	for _, c := range unused {
		if _, release := kernelname.Split(kernelname.WithoutSignature(c.Name)); isKernel(c.Name) {
			free += bytesOf(release.Version + "-" + release.Flavour)
		}
	}
	added := Plan{Changes: slices.DeleteFunc(slices.Clone(p.Changes), func(c api.PackageChange) bool { return c.Installed != "" })}
	running, _ := m.Fact("proc/sys/kernel/osrelease")
	need := added.kernels() * bytesOf(running)
	if need <= free {
		return ""
	}
	return fmt.Sprintf("a new kernel needs %d MiB of free space in /boot, and there are %d MiB: remove old kernels", need/mebibyte+1, free/mebibyte)
}

func (m machine) largest(pattern string) (size int64) {
	for _, path := range m.glob(pattern) {
		if info, err := os.Stat(path); err == nil {
			size = max(size, info.Size())
		}
	}
	return size
}
