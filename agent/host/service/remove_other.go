//go:build !windows

package service

import (
	"cmp"
	"context"
	"os"

	"redflag/packaging"
)

// installed returns the plan of this machine's service manager.
func installed() plan {
	p, _ := planFor(detect(), "") // detect returns a known one
	return p
}

// DataDir returns the data directory of the service as it is installed.
func DataDir() string { return cmp.Or(installed().dataDir(), DefaultDataDir) }

// Stop stops the service, and keeps it from starting with the next boot. Without a service it does nothing.
func Stop(ctx context.Context) error {
	p := installed()
	offline := !exists("/run/systemd/system")
	switch {
	case p.source != packaging.AgentUnit && !exists(p.path):
		return nil
	case p.source != packaging.AgentUnit:
		return run(ctx, p.disable...)
	case !hasUnit(ctx, offline):
		return nil
	case offline:
		return run(ctx, []string{"systemctl", "--root=/", "disable", Name})
	}
	return run(ctx, p.disable...)
}

// Remove deletes the files that Install has written, after Stop. A unit of the package stays.
func Remove(ctx context.Context) error {
	p := installed()
	for _, path := range []string{ConfigFile(), p.path + ".d", p.path + ".bak", p.path} {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	if !exists("/run/systemd/system") {
		return nil
	}
	return run(ctx, []string{"systemctl", "daemon-reload"})
}
