package system

import (
	"bufio"
	"errors"
	"io"
	"io/fs"
	"iter"
	"maps"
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
	files, unknown := s.ReplacedCode()
	return slices.Sorted(maps.Keys(files)), unknown
}

// ReplacedCode returns the paths of the replaced programs and libraries for each of the OutdatedServices.
func (s *System) ReplacedCode() (found map[string][]string, unknown bool) {
	found = map[string][]string{}
	processes, _ := filepath.Glob(s.Path("proc/[0-9]*"))                                                             // the pattern is valid
	unknown = len(processes) > maxProcesses || (len(processes) > 0 && !slices.Contains(processes, s.Path("proc/1"))) // /proc can hide them
	for _, dir := range processes[:min(len(processes), maxProcesses)] {
		groups, err := os.ReadFile(filepath.Join(dir, "cgroup"))
		if err != nil {
			continue // the process has ended
		}
		service := serviceOf(string(groups))
		if service == "" {
			continue
		}
		maps, err := os.Open(filepath.Join(dir, "maps"))
		if err != nil {
			unknown = unknown || errors.Is(err, fs.ErrPermission)
			continue
		}
		for _, path := range replacedIn(io.LimitReader(maps, maxMaps)) {
			if !slices.Contains(found[service], path) {
				found[service] = append(found[service], path)
			}
		}
		_ = maps.Close() // it was read only
	}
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

// RunningFiles returns the programs and libraries that the machine's processes run, as far as it may examine them.
func (s *System) RunningFiles() map[string]bool {
	found := map[string]bool{}
	processes, _ := filepath.Glob(s.Path("proc/[0-9]*")) // the pattern is valid
	for _, dir := range processes {                      // all of them, because what is missing here may be removed
		maps, err := os.Open(filepath.Join(dir, "maps"))
		if err != nil {
			continue // the process has ended
		}
		for path := range codeIn(io.LimitReader(maps, maxMaps)) {
			found[path] = true
		}
		_ = maps.Close() // it was read only
	}
	return found
}

// replacedIn reads /proc/PID/maps, and returns the files of the system from which the process runs code, and that are no
// longer there.
func replacedIn(maps io.Reader) (paths []string) {
	for path, deleted := range codeIn(maps) {
		for _, dir := range []string{"/usr/", "/lib", "/bin/", "/sbin/", "/opt/"} {
			if deleted && strings.HasPrefix(path, dir) {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// codeIn reads /proc/PID/maps, and yields each file from which the process runs code, and whether that is deleted. The
// lines of interest are
//
//	ADDRESSES r-xp OFFSET DEVICE INODE /usr/lib/libssl.so.3 (deleted)
func codeIn(maps io.Reader) iter.Seq2[string, bool] {
	return func(yield func(string, bool) bool) {
		for in := bufio.NewScanner(maps); in.Scan(); {
			fields := strings.Fields(in.Text())
			isCode := len(fields) >= 6 && strings.Contains(fields[1], "x")
			if isCode && !yield(fields[5], fields[len(fields)-1] == "(deleted)") {
				return
			}
		}
	}
}
