package transaction

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/internal/base/durable"
	"redflag/internal/base/text"
	"redflag/internal/distro/sources"
)

// aptPrograms is where apt keeps programs of its own, such as those that download.
const aptPrograms = "/usr/lib/apt/"

// processes returns the children of each process, by its id.
func processes() map[int][]proc {
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		return nil
	}
	children := map[int][]proc{}
	for _, path := range stats {
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path))) // no process has the id 0
		if p := describe(pid); p.parent != 0 {
			children[p.parent] = append(children[p.parent], p)
		}
	}
	return children
}

// describe reads /proc/PID/stat, which is "PID (NAME) STATE PPID …". Fields 14 to 17 are the processor
// time, and field 22 is the start. A name may hold anything.
func describe(pid int) proc {
	const tick = 10 * time.Millisecond // USER_HZ is 100 on every architecture that Go supports
	p := proc{procID: procID{pid: pid}}
	b, _ := durable.ReadFile("/proc/"+strconv.Itoa(pid)+"/stat", maxFile)
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	if len(fields) < 20 || fields[0] == "Z" {
		return p
	}
	number := func(field int) uint64 { n, _ := strconv.ParseUint(fields[field-3], 10, 63); return n }
	p.parent, p.start = int(number(4)), number(22)
	p.cpu = time.Duration(number(14)+number(15)+number(16)+number(17)) * tick
	return p
}

// isStatusLogger reports whether a child of dpkg is one of its status loggers, such as needrestart's. A
// logger runs for as long as dpkg, and reads a pipe from it. Scripts share dpkg's own input.
func isStatusLogger(pid, parent int) bool {
	input := func(pid int) string { link, _ := os.Readlink("/proc/" + strconv.Itoa(pid) + "/fd/0"); return link }
	name, _ := durable.ReadFile("/proc/"+strconv.Itoa(parent)+"/comm", maxFile)
	return strings.TrimSpace(string(name)) == "dpkg" && strings.HasPrefix(input(pid), "pipe:") && input(pid) != input(parent)
}

// ofManager reports whether a process is a part of a package manager.
func ofManager(pid int) bool {
	dir := "/proc/" + strconv.Itoa(pid)
	name, _ := durable.ReadFile(dir+"/comm", maxFile)
	exe, _ := os.Readlink(dir + "/exe")
	hasProgram := func(f *sources.Format) bool { return slices.Contains(f.Programs, strings.TrimSpace(string(name))) }
	return slices.ContainsFunc(sources.Formats, hasProgram) || strings.HasPrefix(exe, aptPrograms)
}

// commandLine returns how a process was called, for people.
func commandLine(pid int) string {
	const most = 200
	b, _ := durable.ReadFile("/proc/"+strconv.Itoa(pid)+"/cmdline", maxFile)
	return text.Head(strings.TrimSpace(strings.ReplaceAll(string(b), "\x00", " ")), most)
}
