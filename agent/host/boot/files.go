package boot

import (
	"os"
	"path/filepath"
	"strings"

	"redflag/agent/host/system"
	"redflag/internal/base/durable"
)

// imagePrefixes are what distributions put before the release in the name of a kernel's image.
var imagePrefixes = []string{"vmlinuz-", "vmlinux-", "Image-"}

const (
	// block is the difference in bytes below which sizes prove nothing.
	block = 4096
	// full is the free space in bytes below which a write to /boot may just have failed.
	full = 1 << 20
)

// Kernel is the files of a kernel in one directory.
type Kernel struct {
	Release string

	sys *system.System
	dir string
}

// Releases returns the releases of the kernels in /boot.
func Releases(s *system.System) (releases []string) {
	for _, prefix := range imagePrefixes {
		images, _ := filepath.Glob(s.Path("boot", prefix+"*")) // the pattern is valid
		for _, image := range images {
			releases = append(releases, strings.TrimPrefix(filepath.Base(image), prefix))
		}
	}
	return releases
}

// Installed returns the files that /boot has of a kernel.
func (g GRUB) Installed(release string) Kernel {
	return Kernel{Release: release, sys: g.sys, dir: "boot"}
}

// Held returns the files that GRUB loads while it is held on a kernel.
func (g GRUB) Held(release string) Kernel {
	k := g.Installed(release)
	if h, err := g.hold(); err == nil && h.Previous.Copied && h.Previous.release() == release {
		k.dir = dirOwn
	}
	return k
}

// Default returns the release of the kernel that GRUB's own menu boots, or "" if that is not known.
func (g GRUB) Default() string {
	_, chosen, _ := g.read() // after an error the entry has no release
	return chosen.release()
}

// find returns the path and the size of the first of some files that exists. The path is "" if none does.
func (k Kernel) find(names ...string) (path string, size int64) {
	for _, name := range names {
		path = k.sys.Path(k.dir, name)
		if info, err := os.Stat(path); err == nil {
			return path, info.Size()
		}
	}
	return "", 0
}

func (k Kernel) image() (path string, size int64) {
	var names []string
	for _, prefix := range imagePrefixes {
		names = append(names, prefix+k.Release)
	}
	return k.find(names...)
}

func (k Kernel) initramfs() (path string, size int64) {
	return k.find("initrd.img-"+k.Release, "initramfs-"+k.Release+".img", "initrd-"+k.Release)
}

// Sizes are the bytes of a kernel's files, and 0 for a missing one.
type Sizes struct {
	Image     int64 `json:"image"`
	Initramfs int64 `json:"initramfs"`
}

// Sizes measures the kernel's files.
func (k Kernel) Sizes() (s Sizes) {
	_, s.Image = k.image()
	_, s.Initramfs = k.initramfs()
	return s
}

// Damage says why the kernel evidently cannot boot, or "". working are the sizes of a kernel that has booted on this
// machine. A file that it lacked is not expected.
func (k Kernel) Damage(working Sizes) string {
	if k.Release == "" || len(k.unifiedImages()) > 0 {
		return ""
	}
	switch path, size := k.image(); {
	case working.Image == 0:
	case path == "":
		return "its image is missing"
	case k.imageIsCut(size):
		return "its image is cut short"
	}
	switch path, size := k.initramfs(); {
	case working.Initramfs == 0:
	case path == "":
		return "its initramfs is missing"
	case size == 0:
		return "its initramfs is empty"
	case initramfsIsCut(path, size, working.Initramfs):
		return "its initramfs is cut short"
	}
	return ""
}

// unifiedImages returns the files that have the kernel together with its initramfs.
func (k Kernel) unifiedImages() (all []string) {
	for _, partition := range partitions {
		found, _ := filepath.Glob(k.sys.Path(partition, "EFI/Linux", "*"+k.Release+"*.efi")) // an invalid pattern finds none
		all = append(all, found...)
	}
	return all
}

// imageIsCut also knows the original from which a script of Red Hat's packages copies the image.
func (k Kernel) imageIsCut(size int64) bool {
	original, err := os.Stat(k.sys.Path("lib/modules", k.Release, "vmlinuz"))
	return size == 0 || (k.dir != dirOwn && err == nil && size+block < original.Size())
}

// initramfsIsCut goes by the size only if the format does not tell: a whole initramfs can shrink to a tenth.
func initramfsIsCut(path string, size, working int64) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	if end := endingOf(file); end != endsUnknown {
		return end == endsEarly
	}
	free, _, err := durable.DiskSpace(filepath.Dir(path))
	if err == nil && free < full {
		return size+block < working
	}
	return size+block < working/2
}
