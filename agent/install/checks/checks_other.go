//go:build !windows

package checks

import (
	"context"
	"io"
	"os"

	"redflag/agent/process"
)

func runLine(ctx context.Context, line string, out io.Writer) error {
	return process.Run(ctx, process.Command{Argv: []string{"/bin/sh", "-c", line}, Timeout: timeout, Out: out})
}

// serviceRuns asks OpenRC if the machine booted with OpenRC, and systemd otherwise.
func serviceRuns(ctx context.Context, name string, out io.Writer) error {
	argv := []string{"systemctl", "is-active", "--", name}
	if _, err := os.Stat("/run/openrc/softlevel"); err == nil {
		argv = []string{"rc-service", name, "status"}
	}
	return process.Run(ctx, process.Command{Argv: argv, Timeout: timeout, Out: out})
}
