package boot

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"redflag/agent/host/system"
	"redflag/internal/base/durable"
)

const (
	fileMenu   = "boot/grub/grub.cfg"
	fileCustom = "boot/grub/custom.cfg"
)

// GRUB is the boot loader of a machine, which may have another one or none.
type GRUB struct{ sys *system.System }

// Of returns the boot loader of a machine.
func Of(s *system.System) GRUB { return GRUB{s} }

var (
	errNoGRUB     = errors.New("the machine does not boot with GRUB")
	errOwnDefault = errors.New("GRUB's default is not a plain entry of update-grub")
)

// unwritable names, by GRUB's module, the places where GRUB is not known to write reliably.
var unwritable = map[string]string{
	"lvm": "LVM", "mdraid09": "RAID", "mdraid1x": "RAID", "cryptodisk": "an encrypted disk",
	"btrfs": "btrfs", "zfs": "ZFS", "f2fs": "F2FS", "fat": "FAT",
}

// read returns the entries of the menu, and the default among them. The error says why no trial is possible.
func (g GRUB) read() (entries []entry, chosen entry, err error) {
	text, err := durable.ReadFile(g.sys.Path(fileMenu), maxConfig)
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && g.sys.Exists("boot/grub2"):
		return nil, entry{}, errors.New("GRUB is not set up as on Debian or Ubuntu")
	case missing || g.argument("BOOT_IMAGE") == "":
		return nil, entry{}, errNoGRUB
	case err != nil:
		return nil, entry{}, fmt.Errorf("read GRUB's menu: %w", err)
	}
	m := parseMenu(string(text))
	if !m.readsCustom {
		return nil, entry{}, errors.New("GRUB's menu does not read custom.cfg")
	}
	if strings.Contains(g.mounts(), " /boot/grub ") {
		return nil, entry{}, errors.New("/boot/grub is a file system of its own")
	}
	chosen, err = g.defaultOf(m)
	return m.entries, chosen, err
}

func (g GRUB) defaultOf(m menu) (entry, error) {
	text, _, err := g.custom()
	if err != nil {
		return entry{}, err
	}
	custom := parseMenu(text)
	if m.choice == "${saved_entry}" {
		m.choice = g.variable("boot/grub/grubenv", "saved_entry")
	}
	chosen, known := choose(m.entries, cmp.Or(m.choice, "0"))
	for _, module := range slices.Concat(chosen.arguments("insmod")...) {
		if place := unwritable[module]; place != "" {
			return entry{}, errors.New("GRUB is on " + place)
		}
	}
	if slices.Contains(chosen.Commands, "initrdfail") && chosen.release() == "" {
		return entry{}, errors.New("GRUB_FORCE_PARTUUID is set")
	}
	if chosen.release() == "" || strings.Contains(m.choice, "$") || custom.choice != "" || (!known && len(custom.entries) > 0) {
		return entry{}, errOwnDefault
	}
	return chosen, nil
}

// custom returns the text and the mode of fileCustom, which may be missing.
func (g GRUB) custom() (string, fs.FileMode, error) {
	info, err := os.Lstat(g.sys.Path(fileCustom))
	if errors.Is(err, fs.ErrNotExist) {
		return "", 0o644, nil
	}
	if err != nil {
		return "", 0, err
	}
	if !info.Mode().IsRegular() {
		return "", 0, errors.New("GRUB's custom.cfg is not a regular file")
	}
	text, err := durable.ReadFile(g.sys.Path(fileCustom), maxConfig)
	return string(text), info.Mode(), err
}

// entryOf returns the entry that boots a kernel. The error says why that kernel cannot be held.
func (g GRUB) entryOf(release string) (entry, error) {
	entries, chosen, err := g.read()
	if err != nil {
		return entry{}, err
	}
	e, ok := find(append([]entry{chosen}, entries...), func(e entry) bool { return e.release() == release })
	if !ok || release == "" {
		return entry{}, fmt.Errorf("GRUB's menu does not list the kernel %s", release)
	}
	for _, name := range e.files() {
		if info, err := os.Lstat(g.sys.Path("boot", name)); err != nil || !info.Mode().IsRegular() {
			return entry{}, fmt.Errorf("/boot is missing the file %s", name)
		}
	}
	return e, nil
}

// variable returns a value from an environment block of GRUB, or "".
func (g GRUB) variable(file, name string) string {
	text, _ := g.sys.Fact(file)
	return valueIn(strings.Split(text, "\n"), name)
}

// argument returns a value from the command line of the running kernel, or "".
func (g GRUB) argument(name string) string {
	text, _ := g.sys.Fact("proc/cmdline")
	return valueIn(strings.Fields(text), name)
}

func valueIn(assignments []string, name string) string {
	for _, a := range assignments {
		if value, ok := strings.CutPrefix(a, name+"="); ok {
			return value
		}
	}
	return ""
}

func (g GRUB) running() string {
	release, _ := g.sys.Fact("proc/sys/kernel/osrelease")
	return release
}
