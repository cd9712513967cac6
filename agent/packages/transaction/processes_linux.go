package transaction

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"redflag/internal/durable"
	"redflag/internal/sources"
	"redflag/internal/text"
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
		b, err := durable.ReadFile(path, maxFile)
		if err != nil {
			continue // it has ended
		}
		// PID (NAME) STATE PPID … with the start as field 22; a name may hold anything.
		text := string(b)
		fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		if err != nil || len(fields) < 20 || fields[0] == "Z" {
			continue
		}
		if parent, err := strconv.Atoi(fields[1]); err == nil {
			children[parent] = append(children[parent], proc{pid, fields[19]})
		}
	}
	return children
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
