package dnf

import (
	"context"
	"path/filepath"
	"strings"
	"time"

	"redflag/agent/process"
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
	return *m.version5.GetFor(m.PackagesChanged(), versionLife, func() *bool {
		var out process.Tail // a confined dnf prints its version, and then fails
		_ = process.Run(ctx, process.Command{Argv: []string{program, "--version"}, Timeout: time.Minute, Out: &out})
		return new(strings.Contains(out.String(), "dnf5 version"))
	})
}
