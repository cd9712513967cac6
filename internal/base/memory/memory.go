// Package memory reads how much memory a Linux machine can give to work that is optional. It changes no limit.
package memory

import (
	"io/fs"
	"math"
	"path"
	"strconv"
	"strings"
)

const (
	// The reserve stays with the machine's own programs: a reserveShare of all memory, within these bounds in bytes.
	reserveShare = 16
	leastReserve = 32 << 20
	mostReserve  = 512 << 20
	// most32Bit is the most bytes that a program can count on in an address space of 32 bits.
	most32Bit = 1 << 30
)

// Available returns how many bytes programs can take without swapping, and false if the system does not say. root is
// the root of the file system.
func Available(root fs.FS) (int64, bool) {
	kibibytes, ok := number(root, "proc/meminfo", "MemAvailable:")
	return kibibytes << 10, ok
}

// Spare returns how many more bytes this process and its children can take and still leave a reserve, both on the
// machine and in each control group that limits them. It returns false if the system does not say.
func Spare(root fs.FS) (int64, bool) {
	available, ok := Available(root)
	if !ok {
		return 0, false
	}
	kibibytes, _ := number(root, "proc/meminfo", "MemTotal:")
	spare := min(available-reserve(kibibytes<<10), spareInGroups(root))
	if strconv.IntSize == 32 {
		spare = min(spare, most32Bit)
	}
	return max(spare, 0), true
}

func reserve(total int64) int64 { return min(max(total/reserveShare, leastReserve), mostReserve) }

// hierarchy names the files of one version of control groups.
type hierarchy struct {
	mount  string
	limits []string
	usage  string
	// cache are the keys in memory.stat for the part of the usage that the kernel can drop.
	cache []string
}

// hierarchies has versions 2 and 1, by the controller that /proc/self/cgroup names.
var hierarchies = map[string]hierarchy{
	"": {
		mount:  "sys/fs/cgroup",
		limits: []string{"memory.max", "memory.high"},
		usage:  "memory.current",
		cache:  []string{"active_file", "inactive_file", "slab_reclaimable"},
	},
	"memory": {
		mount:  "sys/fs/cgroup/memory",
		limits: []string{"memory.limit_in_bytes"},
		usage:  "memory.usage_in_bytes",
		cache:  []string{"total_active_file", "total_inactive_file"},
	},
}

// spareInGroups returns the least that the control group of this process, or one above it, can spare.
func spareInGroups(root fs.FS) int64 {
	spare := int64(math.MaxInt64)
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // without it, no limit is known
	for line := range strings.Lines(string(groups)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controller, group, _ := strings.Cut(rest, ":")
		h, ok := hierarchies[controller]
		if !ok {
			continue
		}
		for dir := path.Join(h.mount, group); strings.HasPrefix(dir, h.mount); dir = path.Dir(dir) {
			spare = min(spare, h.spare(root, dir))
		}
	}
	return spare
}

// spare returns what the control group in dir can spare.
func (h hierarchy) spare(root fs.FS, dir string) int64 {
	spare := int64(math.MaxInt64)
	for _, file := range h.limits {
		if limit, ok := number(root, path.Join(dir, file), ""); ok {
			spare = min(spare, limit-reserve(limit)-h.used(root, dir))
		}
	}
	return spare
}

// used returns the bytes of the control group in dir that the kernel cannot drop.
func (h hierarchy) used(root fs.FS, dir string) int64 {
	used, _ := number(root, path.Join(dir, h.usage), "")
	stat, _ := fs.ReadFile(root, path.Join(dir, "memory.stat")) // without it, all counts as used
	for _, key := range h.cache {
		cache, _ := numberIn(stat, key+" ")
		used -= cache
	}
	return max(used, 0)
}

// number returns the number that follows prefix at the start of a line of a file.
func number(root fs.FS, file, prefix string) (int64, bool) {
	text, _ := fs.ReadFile(root, file) // a missing file has no such line
	return numberIn(text, prefix)
}

func numberIn(text []byte, prefix string) (int64, bool) {
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			digits, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			n, err := strconv.ParseInt(digits, 10, 64)
			return n, err == nil
		}
	}
	return 0, false
}
