package boot

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"redflag/internal/base/durable"
	"redflag/internal/distro/kernelname"
)

// A Raspberry Pi boots files from a FAT partition. Raspberry Pi OS copies the newest kernel of each flavour there when
// its package is configured, and leaves that copy when the package is removed, although the modules go with it.

const (
	dirFirmware = "boot/firmware"
	// staged ends the name of a file in dirFirmware while it is written.
	staged = ".redflag"
)

// piFlavours has what follows "kernel" and "initramfs" in the names of the copies, by the kernel's flavour.
var piFlavours = map[string]string{"rpi-v6": "", "rpi-v7": "7", "rpi-v7l": "7l", "rpi-v8": "8", "rpi-v8-rt": "8_rt", "rpi-2712": "_2712"}

// piCopy is the kernel of one flavour that Raspberry Pi OS has given to the firmware.
type piCopy struct {
	Loader
	flavour          string
	image, initramfs string // paths; initramfs is "" unless Raspberry Pi OS looks after one
}

// transfer is a file to copy.
type transfer struct{ from, to string }

// piCopyOf returns the copy of a flavour, unless there is none or an administrator has taken it over.
func (l Loader) piCopyOf(flavour string) (piCopy, bool) {
	suffix, known := piFlavours[flavour]
	image, initramfs := dirFirmware+"/kernel"+suffix+".img", dirFirmware+"/initramfs"+suffix
	if !known || !l.sys.Exists(image) || !l.raspiFirmwareCopies("KERNEL") || len(l.kernelsOf(flavour)) == 0 {
		return piCopy{}, false
	}
	c := piCopy{Loader: l, flavour: flavour, image: l.sys.Path(image)}
	if l.sys.Exists(initramfs) && l.raspiFirmwareCopies("INITRAMFS") {
		c.initramfs = l.sys.Path(initramfs)
	}
	return c, true
}

// raspiFirmwareCopies reports whether the package raspi-firmware is set to copy the KERNEL or the INITRAMFS.
func (l Loader) raspiFirmwareCopies(variable string) bool {
	settings, _ := l.sys.Fact("etc/default/raspi-firmware") // it is optional
	value := ""
	for line := range strings.Lines(settings) {
		line, _, _ = strings.Cut(line, "#")
		if v, ok := strings.CutPrefix(strings.TrimPrefix(strings.TrimSpace(line), "export "), variable+"="); ok {
			value = unquote(v)
		}
	}
	return (value == "" || value == "auto") && l.sys.Exists("etc/kernel/postinst.d/z50-raspi-firmware")
}

// RestoreFirmware makes a Raspberry Pi boot a kernel that stays installed, with that kernel's initramfs. Call it before
// the kernels that match leaves are removed: the next boot then finds its modules, whenever the power fails.
func (l Loader) RestoreFirmware(leaves Match) (err error) {
	for _, flavour := range l.flavours() {
		if c, ok := l.piCopyOf(flavour); ok {
			err = errors.Join(err, c.restore(leaves))
		}
	}
	if err != nil {
		return fmt.Errorf("restore the kernel in /%s: %w", dirFirmware, err)
	}
	return nil
}

// FirmwareRisk says why a Raspberry Pi would boot a damaged kernel, or one without its modules, and what helps.
// Otherwise both results are "".
func (l Loader) FirmwareRisk() (reason, remedy string) {
	c, ok := l.piCopyOf(kernelname.Parse(Of(l.sys).running()).Flavour)
	if !ok || !c.isBroken() {
		return "", ""
	}
	if chosen := l.firmwareKernels(); len(chosen) > 0 && !slices.Contains(chosen, c.image) {
		return "", ""
	}
	return "the kernel in /" + dirFirmware + " is damaged or no longer installed", "run dpkg-reconfigure linux-image-" + l.kernelsOf(c.flavour)[0].Release
}

// original returns the installed kernel of which the image is a copy.
func (c piCopy) original() (Kernel, bool) {
	for _, k := range c.kernelsOf(c.flavour) {
		if k.isCopiedTo(c.image) {
			return k, true
		}
	}
	return Kernel{}, false
}

// isOrphan reports whether the image is cut short, or its kernel has been removed. A kernel that was built by hand, or
// has come from rpi-update, has modules but no image in /boot, or is running.
func (c piCopy) isOrphan() bool {
	if _, ok := c.original(); ok {
		return false
	}
	if slices.ContainsFunc(c.kernelsOf(c.flavour), c.isStartOf) {
		return true
	}
	if _, packaged := piFlavours[kernelname.Parse(Of(c.sys).running()).Flavour]; !packaged {
		return false
	}
	modules, _ := filepath.Glob(c.sys.Path("lib/modules/*/kernel")) // the pattern is valid
	return !slices.ContainsFunc(modules, func(dir string) bool {
		return Of(c.sys).Installed(filepath.Base(filepath.Dir(dir))).Sizes().Image == 0
	})
}

// isStartOf reports whether the image is what a full partition or a power cut leaves of a kernel's copy.
func (c piCopy) isStartOf(k Kernel) bool {
	const maxImage = 128 << 20 // bytes
	path, size := k.image()
	if sizeOf(c.image) >= size {
		return false
	}
	whole, wholeErr := durable.ReadFile(path, maxImage)
	part, partErr := durable.ReadFile(c.image, maxImage)
	return wholeErr == nil && partErr == nil && bytes.HasPrefix(whole, part)
}

// wanted returns the kernel that the copy must become. It has no release if the copy is to be left alone.
func (c piCopy) wanted(leaves Match) (Kernel, error) {
	k, known := c.original()
	if known && !leaves(k.Release) {
		return k, nil
	}
	if !known && !c.isOrphan() {
		return Kernel{}, nil
	}
	var working Sizes
	for _, k := range c.kernelsOf(c.flavour) {
		if c.initramfs != "" && k.Sizes().Initramfs > 0 {
			working.Initramfs = 1 // any whole one will do
		}
	}
	others := slices.DeleteFunc(c.kernelsOf(c.flavour), func(k Kernel) bool { return leaves(k.Release) })
	for _, k := range others {
		if k.Sizes().Image > 0 && k.Damage(working) == "" && c.sys.Exists("lib/modules/"+k.Release+"/kernel") {
			return k, nil
		}
	}
	if len(others) == 0 { // the package's script removes the copy of a flavour's last kernel
		return Kernel{}, nil
	}
	return Kernel{}, errors.New("no other kernel of the flavour " + c.flavour + " has its image, initramfs and modules")
}

// plan returns the kernel that the copy must become, and those of its files that differ. The error says why they
// cannot be written.
func (c piCopy) plan(leaves Match) (k Kernel, files []transfer, err error) {
	k, err = c.wanted(leaves)
	if k.Release == "" {
		return k, nil, err
	}
	files = c.differences(k)
	if len(files) == 0 {
		return k, nil, nil
	}
	if isReadOnly(c.image) {
		return k, nil, errors.New("/" + dirFirmware + " is read-only")
	}
	if beside, instead := c.room(files); !beside && (!instead || !c.isBroken()) {
		return k, nil, errors.New("/" + dirFirmware + " has no room for the kernel " + k.Release)
	}
	return k, files, nil
}

func (c piCopy) differences(k Kernel) (files []transfer) {
	if from, _ := k.initramfs(); c.initramfs != "" && from != "" && k.Damage(Sizes{Initramfs: 1}) == "" {
		files = append(files, transfer{from, c.initramfs})
	}
	from, _ := k.image()
	return slices.DeleteFunc(append(files, transfer{from, c.image}), transfer.isDone)
}

// isBroken reports whether the copy is not worth keeping, as after an install has filled the partition.
func (c piCopy) isBroken() bool {
	k, ok := c.original()
	if !ok {
		return c.isOrphan()
	}
	return c.initramfs != "" && initramfsIsCut(c.initramfs, sizeOf(c.initramfs), k.Sizes().Initramfs)
}

// room reports whether the partition can take files beside those that they replace, and instead of them.
func (c piCopy) room(files []transfer) (beside, instead bool) {
	const deviceTree = 256 << 10 // bytes, at most
	free, _, err := durable.DiskSpace(c.sys.Path(dirFirmware))
	var replaced int64
	for _, t := range files {
		free += sizeOf(t.to+staged) - sizeOf(t.from)
		replaced += sizeOf(t.to)
	}
	return err == nil && free > deviceTree, err == nil && free+replaced > deviceTree
}

func isReadOnly(path string) bool {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err == nil {
		_ = file.Close() // nothing was written
	}
	return durable.IsReadOnly(err)
}

// removeStaged frees the room of the large files that a power cut has left.
func (c piCopy) removeStaged() {
	_ = os.Remove(c.image + staged) // usually there is none
	if c.initramfs != "" {
		_ = os.Remove(c.initramfs + staged)
	}
}

func (c piCopy) restore(leaves Match) error {
	defer c.removeStaged()
	k, files, err := c.plan(leaves)
	if len(files) == 0 {
		return err
	}
	if beside, _ := c.room(files); !beside && c.isBroken() {
		for _, t := range files {
			if err := os.Truncate(t.to, 0); err != nil {
				return err
			}
		}
	}
	if !k.isCopiedTo(c.image) { // the image comes last, so that it tells whether the rest is done
		for _, t := range slices.DeleteFunc(c.deviceTrees(k), transfer.isDone) {
			if err := replaceTogether(t); err != nil {
				return err
			}
		}
	}
	return replaceTogether(files...)
}

// deviceTrees returns the device trees and overlays of a kernel that the firmware has too.
func (c piCopy) deviceTrees(k Kernel) (files []transfer) {
	for _, dir := range []string{"usr/lib/linux-image-" + k.Release, "lib/modules/" + k.Release + "/dtb"} {
		for pattern, to := range map[string]string{"bcm27*.dtb": "", "broadcom/bcm27*.dtb": "", "overlays/*.dtb*": "overlays"} {
			found, _ := filepath.Glob(c.sys.Path(dir, pattern)) // an invalid pattern finds none
			for _, from := range found {
				if name := filepath.Join(dirFirmware, to, filepath.Base(from)); c.sys.Exists(name) {
					files = append(files, transfer{from, c.sys.Path(name)})
				}
			}
		}
		if len(files) > 0 {
			break
		}
	}
	return files
}

func (t transfer) isDone() bool { return sameContent(t.from, t.to) }

// replaceTogether writes all files before it renames the first, so that they disagree only for a moment.
func replaceTogether(files ...transfer) (err error) {
	defer func() {
		for _, t := range files {
			err = errors.Join(err, os.RemoveAll(t.to+staged))
		}
	}()
	for _, t := range files {
		if err := writeCopy(t.from, t.to+staged); err != nil {
			return err
		}
	}
	for _, t := range files {
		if err := durable.Rename(t.to+staged, t.to); err != nil {
			return err
		}
	}
	return nil
}
