package install

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"redflag/agent/packages"
	"redflag/agent/process"
	"redflag/agent/versions"
	"redflag/api"
)

// Host is the machine as installers see it. Fields that are empty have the defaults of a
// real machine; tests set them.
type Host struct {
	// AgentID and DeviceType are given to update modules.
	AgentID    string
	DeviceType string
	// ModulesDir holds update modules, by name.
	ModulesDir string
	// Dpkg are arguments for every call of dpkg, such as --root=DIR.
	Dpkg []string
	// RebootCommand restarts the machine. The default is the system's own command.
	RebootCommand []string
	// BootIDFile changes with each boot of the machine.
	BootIDFile string
	// DownWithin is how long the machine may take to go down.
	DownWithin time.Duration
	// RevertPause is the pause between two tries of a rollback.
	RevertPause time.Duration
	// Prove runs the agent's binary at path as an agent of this machine and
	// returns nil if a node has answered its poll.
	Prove func(ctx context.Context, path string) error
	// Polled waits until this process has polled a node.
	Polled func(ctx context.Context) error
	// ServiceBinary is the agent that the machine's service starts, which a package may
	// have brought.
	ServiceBinary string
	// Executable is the file that this process runs.
	Executable string
	// Flags names the flags that are set for this agent. Another binary must know them to replace it.
	Flags []string
	// Contents is the socket at which the agent serves the contents of the mesh.
	Contents string
	// Machine provides the package manager that installs patch sets.
	Machine *packages.Machine
	// Labels returns the machine's own labels, which are passed to scripts; nil means no labels. No node can
	// change them.
	Labels func() (map[string]string, error)
	// Renew replaces scripts that an earlier version of RedFlag has generated. If bundle has such
	// scripts, it creates dir with the bundle to run instead, and returns true. It may be nil.
	Renew func(ctx context.Context, artifact, bundle, dir string) (bool, error)
}

// DefaultModulesDir is the directory of update modules.
const DefaultModulesDir = "/usr/lib/redflag/modules/v3"

// BootID names the current boot of the machine.
func (h *Host) BootID() (string, error) {
	if h.BootIDFile == "" {
		return systemBootID()
	}
	return readBootID(h.BootIDFile)
}

func readBootID(path string) (string, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("read boot id: %w", err)
	}
	return strings.TrimSpace(string(b)), nil
}

// Reboot starts a reboot of the machine, and does not wait for it. The error has the command's
// output, which names an inhibitor.
func (h *Host) Reboot(ctx context.Context) error {
	argv := h.RebootCommand
	if len(argv) == 0 {
		argv = systemReboot()
	}
	out := &process.Tail{}
	err := process.Run(ctx, process.Command{Argv: argv, Timeout: time.Minute, Out: out})
	if why := strings.Join(strings.Fields(out.String()), " "); err != nil && why != "" {
		return fmt.Errorf("%s (%w)", why, err)
	}
	return err
}

// closesPrograms reports whether Reboot would close the programs of a user by force.
func (h *Host) closesPrograms() bool { return len(h.RebootCommand) == 0 && userLoggedOn() }

// GoesDownWithin is how long a machine may take to stop after Reboot.
func (h *Host) GoesDownWithin() time.Duration {
	if h.DownWithin > 0 {
		return h.DownWithin
	}
	return rebootWait
}

func (h *Host) mayChangePackages() error {
	if h.Machine != nil && h.Machine.Untouched {
		return api.Failf(api.ErrorRefused, "an agent of the demo does not change the packages of its machine")
	}
	return nil
}

func (h *Host) labels() (map[string]string, error) {
	if h.Labels == nil {
		return nil, nil
	}
	labels, err := h.Labels()
	if err != nil {
		return nil, err
	}
	if err := api.CheckLabels(labels); err != nil { // earlier versions took them from a node as they came
		return nil, api.Failf(api.ErrorRefused, "%w; remove it on the machine: redflag agent label KEY-", err)
	}
	return labels, nil
}

func (h *Host) pause() time.Duration {
	if h.RevertPause > 0 {
		return h.RevertPause
	}
	return revertPause
}

// proveWithin is how long a new binary may take to poll, unless the payload
// says otherwise.
const proveWithin = 2 * time.Minute

// prove waits until this process, which is the new binary now, has polled. It rolls back
// a binary that ends maxTries times before that.
func (e *Engine) prove(ctx context.Context, job *Job) error {
	sum, err := versions.HashFile(e.Host.Executable)
	if err != nil {
		return e.back(job, err)
	}
	if sum != job.New.SHA256 {
		if job.Old == nil || sum == job.Old.SHA256 {
			job.Restart = RestartNone // the old binary runs already
		}
		return e.back(job, errors.New("the new binary was not started"))
	}
	if job.Tries >= maxTries {
		return e.back(job, fmt.Errorf("the new binary did not poll in %d starts", job.Tries))
	}
	job.Tries++
	if err := e.save(job); err != nil {
		return err
	}
	within := time.Duration(job.how().CheckWithin)
	if within == 0 {
		within = proveWithin
	}
	wait, stop := context.WithTimeout(ctx, within)
	defer stop()
	err = e.Host.Polled(wait)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		err = api.Failf(api.ErrorHealth, "the new binary has not polled within %s: %w", within, err)
	}
	return e.try(job, StageVerifying, err)
}
