package system

import (
	"bufio"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	// maxProcesses is the number of processes whose memory is examined.
	maxProcesses = 4096
	// maxMaps bounds what is read of the list of a process's mapped files, in bytes.
	maxMaps = 1 << 20
)

// OutdatedServices returns the system services, sorted, that run a program or library whose
// file has been replaced, until they restart. unknown is true if some processes were not examined: that
// takes root with the right to trace them, which only the service with --system has.
func (s *System) OutdatedServices() (found []string, unknown bool) {
	processes, _ := filepath.Glob(s.Path("proc/[0-9]*"))                                                             // the pattern is valid
	unknown = len(processes) > maxProcesses || (len(processes) > 0 && !slices.Contains(processes, s.Path("proc/1"))) // /proc can hide them
	for _, dir := range processes[:min(len(processes), maxProcesses)] {
		groups, err := os.ReadFile(filepath.Join(dir, "cgroup"))
		if err != nil {
			continue // the process has ended
		}
		service := serviceOf(string(groups))
		if service == "" || slices.Contains(found, service) {
			continue
		}
		maps, err := os.Open(filepath.Join(dir, "maps"))
		if err != nil {
			unknown = unknown || errors.Is(err, fs.ErrPermission)
			continue
		}
		if runsReplaced(io.LimitReader(maps, maxMaps)) {
			found = append(found, service)
		}
		_ = maps.Close() // it was read only
	}
	slices.Sort(found)
	return found, unknown
}

// serviceOf returns the system service of a process, "" if it belongs to none. The lines of
// groups are of the form "0::/system.slice/ssh.service".
func serviceOf(groups string) string {
	for line := range strings.Lines(groups) {
		_, path, ok := strings.Cut(strings.TrimSpace(line), ":/system.slice/")
		if !ok {
			continue
		}
		for unit := range strings.SplitSeq(path, "/") {
			if strings.HasSuffix(unit, ".service") {
				return unit
			}
		}
	}
	return ""
}

// runsReplaced reads /proc/PID/maps, and reports whether the process runs code from a file of
// the system that is no longer there. Its lines of interest are
//
//	ADDRESSES r-xp OFFSET DEVICE INODE /usr/lib/libssl.so.3 (deleted)
func runsReplaced(maps io.Reader) bool {
	in := bufio.NewScanner(maps)
	for in.Scan() {
		fields := strings.Fields(in.Text())
		if len(fields) < 7 || !strings.Contains(fields[1], "x") || fields[len(fields)-1] != "(deleted)" {
			continue
		}
		for _, dir := range []string{"/usr/", "/lib", "/bin/", "/sbin/", "/opt/"} {
			if strings.HasPrefix(fields[5], dir) {
				return true
			}
		}
	}
	return false
}
