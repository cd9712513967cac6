//go:build linux

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"redflag/internal/deltas/rebuild"
)

// onWeakMachine returns a command that runs another where /proc/meminfo leaves 128 MiB for compressors.
func (j job) onWeakMachine(command []string) ([]string, error) {
	const total, reserve, compressors = 512 << 20, 32 << 20, 128 << 20
	path := filepath.Join(j.dir, "meminfo")
	text := fmt.Appendf(nil, "MemTotal: %d kB\nMemAvailable: %d kB\n", total>>10, (reserve+rebuild.OwnMemory+compressors)>>10)
	prefix := []string{"unshare", "--mount", "sh", "-ec", `mount --bind "$0" /proc/meminfo; exec "$@"`, path}
	return append(prefix, command...), os.WriteFile(path, text, 0o600)
}

// runAndLook runs a command, and calls look at an interval until it has ended.
func runAndLook(cmd *exec.Cmd, interval time.Duration, look func()) error {
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for tick := time.Tick(interval); ; {
		select {
		case err := <-ended:
			return err
		case <-tick:
			look()
		}
	}
}

// compressorsKiB returns the resident memory of the programs that the children of a process have started.
func compressorsKiB(pid int) (kib float64) {
	type process struct {
		parent int
		name   string
		pages  float64
	}
	const parentField, pagesField = 1, 21 // after the name
	all := map[int]process{}
	paths, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is valid
	for _, path := range paths {
		stat, _ := os.ReadFile(path) // the process may have ended
		start, rest, _ := strings.Cut(string(stat), ") ")
		number, name, _ := strings.Cut(start, " (")
		if fields := strings.Fields(rest); len(fields) > pagesField {
			id, _ := strconv.Atoi(number)
			parent, _ := strconv.Atoi(fields[parentField])
			pages, _ := strconv.ParseFloat(fields[pagesField], 64)
			all[id] = process{parent, name, pages}
		}
	}
	for _, p := range all {
		worker := all[p.parent]
		if worker.parent == pid && p.name != worker.name { // until it starts its program, a child shares the worker's memory
			kib += p.pages * float64(os.Getpagesize()) / 1024
		}
	}
	return kib
}
