// Package service makes the agent a service of its machine: with systemd, OpenRC, an init script,
// or the service control manager of Windows.
//
// It owns the locations of the service's files. It must never run the agent's own work.
package service

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"redflag/internal/base/configfile"
	"redflag/internal/base/durable"
)

// Name is the name of the service on every system.
const Name = "redflag-agent"

// DefaultDataDir is the data directory of the service on Linux.
const DefaultDataDir = "/var/lib/redflag-agent"

// Options describe the service. Empty fields have defaults.
type Options struct {
	// Init is the service manager on Linux: systemd, openrc or script. Dir is the directory for its
	// unit or script.
	Init, Dir string
	DataDir   string
	// System lifts systemd's sandbox. Other service managers have no sandbox.
	System bool
	// KeepUnit keeps an existing systemd unit in force, such as the one from the package.
	KeepUnit bool
	// NoStart writes the service's files without starting the service.
	NoStart bool
	// Offline enables the unit without a running systemd, for the next boot.
	Offline bool
	// Config has flags of the agent to set in its configuration file.
	Config map[string]any
	// Restart makes a running agent read its configuration again.
	Restart bool
}

// Result says what Install has done, and which command a user runs next.
type Result struct{ Done, Next string }

// InChroot reports whether this process has another root directory than the first process of the machine, or
// lacks /proc to tell. Only root gets a true answer.
func InChroot() bool {
	first, err := os.Stat("/proc/1/root")
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	own, err := os.Stat("/")
	return err == nil && !os.SameFile(first, own)
}

// configure sets flags in the configuration file, and keeps its other flags.
func configure(flags map[string]any) error {
	if len(flags) == 0 {
		return nil
	}
	path := ConfigFile()
	if err := durable.MkdirAll(filepath.Dir(path), configDirMode); err != nil {
		return err
	}
	text, err := configfile.With(path, flags)
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return durable.WriteFile(path, text, configMode)
}
