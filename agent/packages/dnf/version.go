package dnf

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/process"
)

// versionLife is how long the version of dnf is remembered while no package changes.
const versionLife = 24 * time.Hour

// isDnf5 reports whether the command dnf is dnf 5. The Python package of dnf 4 may be installed beside it.
// Distributions link the command to a name that tells; any other program is asked.
func (m *Manager) isDnf5(ctx context.Context) bool {
	program, _ := filepath.EvalSymlinks(m.Program("dnf"))
	if name := filepath.Base(program); name == "dnf5" || name == "dnf-3" || program == "" {
		return name == "dnf5"
	}
	return m.versionOf5(ctx) != nil
}

// versionOf5 returns the first three numbers of dnf 5's version, or nil if the program prints none.
func (m *Manager) versionOf5(ctx context.Context) []int {
	return *m.version5.GetFor(m.PackagesChanged(), versionLife, func() *[]int {
		out := process.Tail{Keep: 64 << 10} // a confined dnf prints its version, and then fails
		_ = process.Run(ctx, process.Command{Argv: []string{m.Program("dnf"), "--version"}, Timeout: time.Minute, Out: &out})
		_, text, _ := strings.Cut(out.String(), "dnf5 version ")
		numbers := make([]int, 3)
		if _, err := fmt.Sscanf(text, "%d.%d.%d", &numbers[0], &numbers[1], &numbers[2]); err != nil {
			numbers = nil
		}
		return &numbers
	})
}

// lacksHook reports whether dnf 5 is known to be older than the hook goal_resolved, which it would take for an error.
func (m *Manager) lacksHook(ctx context.Context) bool {
	version := m.versionOf5(ctx)
	return version != nil && slices.Compare(version, []int{5, 2, 10}) < 0
}

// locksForQueries reports whether dnf takes a lock even to read, and has an option against that.
func (m *Manager) locksForQueries(ctx context.Context) bool {
	return m.isDnf5(ctx) && slices.Compare(m.versionOf5(ctx), []int{5, 4, 0}) >= 0
}
