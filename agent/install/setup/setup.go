// Package setup runs Windows installers (.msi packages and setup programs), and asks Windows
// whether their products are installed.
//
// It owns their command lines and the meaning of their exit codes. It must never restart the
// machine, and never remove any version other than the installer's own.
package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/api"
	"redflag/internal/base/backoff"
)

// State says whether a product is installed on a machine.
type State string

// The states.
const (
	Absent    State = "absent"
	Other     State = "other" // only other versions are installed
	Installed State = "installed"
)

// ErrNoUninstall is true if a product cannot be removed without user interaction.
var ErrNoUninstall = errors.New("the product has registered no silent uninstaller")

// Exit codes of Windows Installer. Most setup programs use them too.
const (
	exitBusy          = 1618 // another installation is running
	exitRebootStarted = 1641
	exitRebootNeeded  = 3010
)

// meanings explains the exit codes that operators meet most often.
var meanings = map[uint32]string{
	1602: "the installation was cancelled", 1603: "a fatal error", exitBusy: "another installation is still running",
	1625: "a system policy forbids it", 1633: "the package is for another processor",
	1638: "another version is installed", 1639: "--args is not valid",
}

// pause is the time between two tries, and between two checks on a product that is being removed.
const pause = 2 * time.Second

// Program is the installer of one version.
type Program struct {
	File    string
	Version string // of the artifact
	How     *api.Install
	// LogDir is created for the logs of msiexec.
	LogDir string
	// Timeout limits each run, and Out gets its output.
	Timeout time.Duration
	Out     io.Writer
}

// product is what Windows knows about an installer's product.
type product struct {
	name, version string   // what the installer installs
	installed     bool     // exactly this version is installed
	others        []string // other installed versions
	// install and remove are command lines. remove is empty if there is none.
	install, remove process.Command
}

// State asks Windows whether the product is installed.
func (p *Program) State() (State, error) {
	switch found, err := p.find(); {
	case err != nil:
		return "", err
	case found.installed:
		return Installed, nil
	case len(found.others) > 0:
		return Other, nil
	default:
		return Absent, nil
	}
}

// Verify returns nil if the product is installed. Otherwise the error says what is installed instead.
func (p *Program) Verify() error {
	switch found, err := p.find(); {
	case err != nil || found.installed:
		return err
	case len(found.others) > 0:
		return fmt.Errorf("the installed apps have %q in version %s, not %s", found.name, strings.Join(found.others, " and "), found.version)
	default:
		return fmt.Errorf("%q is not among the apps that are installed for all users", found.name)
	}
}

// Install installs the product unless it is there, and reports whether the machine must restart.
func (p *Program) Install(ctx context.Context) (restart bool, err error) {
	found, err := p.find()
	if err != nil || found.installed {
		return false, err
	}
	return p.run(ctx, found.install)
}

// Remove removes the product if it is there, and reports whether the machine must restart.
func (p *Program) Remove(ctx context.Context) (restart bool, err error) {
	found, err := p.find()
	if err != nil || !found.installed {
		return false, err
	}
	if len(found.remove.Argv) == 0 {
		return false, ErrNoUninstall
	}
	restart, err = p.run(ctx, found.remove)
	if err != nil || restart {
		return restart, err
	}
	// Many uninstallers start a copy of themselves and exit immediately.
	for began := time.Now(); p.Verify() == nil; {
		if time.Since(began) > p.Timeout || !backoff.Sleep(ctx, pause) {
			return false, fmt.Errorf("the uninstaller has not removed %q", found.name)
		}
	}
	return false, nil
}

// run runs a command line, and retries while Windows is busy with another installation.
func (p *Program) run(ctx context.Context, c process.Command) (restart bool, err error) {
	c.Dir = filepath.Dir(p.File)
	c.Timeout = p.Timeout
	c.Out = p.Out
	for began := time.Now(); ; {
		err := process.Run(ctx, c)
		exit, ok := errors.AsType[*exec.ExitError](err)
		if !ok {
			return false, err
		}
		switch code := uint32(exit.ExitCode()); {
		case code == exitRebootNeeded || code == exitRebootStarted:
			return true, nil
		case slices.ContainsFunc(p.How.SuccessCodes, func(c int64) bool { return uint32(c) == code }):
			return false, nil
		case code != exitBusy || time.Since(began) > p.Timeout || !backoff.Sleep(ctx, pause):
			return false, p.withExitMeaning(err, code)
		}
	}
}

func (p *Program) withExitMeaning(err error, code uint32) error {
	if meaning, ok := meanings[code]; ok {
		err = fmt.Errorf("%w (%s)", err, meaning)
	}
	if p.How.Kind() == api.InstallMSI {
		err = fmt.Errorf("%w; the log is in %s", err, p.LogDir)
	}
	return err
}
