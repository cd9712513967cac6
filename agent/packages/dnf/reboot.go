package dnf

import (
	"context"
	"errors"
	"os/exec"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/process"
)

const restartTime = time.Minute

// RebootReason implements packages.Scanner. dnf's needs-restarting ends with 1 if a reboot is needed, but
// also after an error, for example if the machine lacks that plugin.
func (m *Manager) RebootReason(ctx context.Context) *string {
	option := "--reboothint"
	if m.isDnf5(ctx) {
		option = "--disable-repo=*" // or it would fetch all lists again
	}
	argv := slices.Concat([]string{m.Program("dnf")}, m.Dnf, []string{"needs-restarting", option})
	options, remove, err := m.scratch(ctx)
	if err != nil {
		return nil
	}
	defer remove()
	var out process.Tail
	err = process.Run(ctx, process.Command{Argv: append(argv, options...), Timeout: restartTime, Out: &out})
	var exit *exec.ExitError
	switch {
	case err == nil:
		return new("")
	case errors.As(err, &exit) && exit.ExitCode() == 1 && strings.Contains(out.String(), "Reboot is required"):
		return new("needs-restarting lists upgraded packages that need it")
	}
	return nil
}
