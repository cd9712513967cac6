//go:build !windows

package checks

import (
	"context"
	"io"
	"os"

	"redflag/agent/host/process"
)

func runLine(ctx context.Context, line string, out io.Writer) error {
	return process.Run(ctx, process.Command{Argv: []string{"/bin/sh", "-c", line}, Timeout: timeout, Out: out})
}

// checkService returns an error unless the named service is running. It asks OpenRC if the machine booted with
// OpenRC, and systemd otherwise.
func checkService(ctx context.Context, name string, out io.Writer) error {
	argv := []string{"systemctl", "is-active", "--", name}
	if _, err := os.Stat("/run/openrc/softlevel"); err == nil {
		argv = []string{"rc-service", name, "status"}
	}
	return process.Run(ctx, process.Command{Argv: argv, Timeout: timeout, Out: out})
}
