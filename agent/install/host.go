package install

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/host/versions"
	"redflag/agent/packages"
	"redflag/api"
)

// Host describes the machine to the installers. Empty fields default to the values of a real machine; tests set
// them.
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
	// BootIDFile is the path of a file whose content changes with each boot. If it is empty, the system's boot ID is
	// used.
	BootIDFile string
	// DownWithin is how long the machine may take to shut down after the reboot command.
	DownWithin time.Duration
	// RevertPause is the pause between two tries of a rollback.
	RevertPause time.Duration
	// Prove runs the agent binary at path with this machine's identity, and returns nil if a node has answered its
	// poll.
	Prove func(ctx context.Context, path string) error
	// Polled waits until this process has polled a node.
	Polled func(ctx context.Context) error
	// ServiceBinary is the path of the agent binary that the system service starts. It may belong to a package.
	ServiceBinary string
	// Executable is the file that this process runs.
	Executable string
	// Flags lists the flags that are set for this agent. A new agent binary is refused unless it knows all of them.
	Flags []string
	// Contents is the path of the local socket on which the agent serves downloads to package managers.
	Contents string
	// Machine provides the package manager that installs patch sets.
	Machine *packages.Machine
	// Labels returns the machine's own labels, which are passed to scripts; nil means no labels. No node can
	// change them.
	Labels func() (map[string]string, error)
	// Renew, if not nil, replaces scripts that an earlier version of RedFlag has generated. If the directory bundle
	// has such scripts, Renew writes their replacement into dir and returns true.
	Renew func(ctx context.Context, artifact, bundle, dir string) (bool, error)
}

// DefaultModulesDir is the directory of update modules.
const DefaultModulesDir = "/usr/lib/redflag/modules/v3"

// BootID returns an ID that changes each time the machine boots.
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

// Reboot starts a reboot of the machine, and does not wait for it. The caller has decided that the machine may go down. An
// error includes the output of the reboot command.
func (h *Host) Reboot(ctx context.Context) error {
	argv := h.RebootCommand
	if len(argv) == 0 {
		argv = h.systemReboot(ctx)
	}
	out := &process.Tail{}
	err := process.Run(ctx, process.Command{Argv: argv, Timeout: time.Minute, Out: out})
	if why := strings.Join(strings.Fields(out.String()), " "); err != nil && why != "" {
		return fmt.Errorf("%s (%w)", why, err)
	}
	return err
}

// rebootWouldClosePrograms reports whether Reboot would close the programs of a user by force.
func (h *Host) rebootWouldClosePrograms() bool { return len(h.RebootCommand) == 0 && userLoggedOn() }

// GoesDownWithin returns how long the machine may take to shut down after Reboot.
func (h *Host) GoesDownWithin() time.Duration {
	if h.DownWithin > 0 {
		return h.DownWithin
	}
	return rebootWait
}

// MayChangePackages returns an error if the agent must leave the machine's packages alone.
func (h *Host) MayChangePackages() error {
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
	if err := api.CheckLabels(labels); err != nil { // stored labels may be unchecked ones from a node
		return nil, api.Failf(api.ErrorRefused, "%w; remove it on the machine: redflag agent label KEY-", err)
	}
	return labels, nil
}

func (h *Host) pauseBetweenReverts() time.Duration {
	if h.RevertPause > 0 {
		return h.RevertPause
	}
	return revertPause
}

// proveWithin is the default time within which a new agent binary must poll a node.
const proveWithin = 2 * time.Minute

// awaitNewAgentPoll waits until this process, which should be the newly installed agent binary, has polled a node.
// It starts the rollback if the poll does not succeed in time, or if the binary has already exited MaxTries times.
func (e *Engine) awaitNewAgentPoll(ctx context.Context, job *Job) error {
	sum, err := versions.HashFile(e.Host.Executable)
	if err != nil {
		return e.startRollback(job, err)
	}
	if sum != job.New.SHA256 {
		if job.Old == nil || sum == job.Old.SHA256 {
			job.Restart = RestartNone // the old binary is still running, so the rollback needs no restart
		}
		return e.startRollback(job, errors.New("the new binary was not started"))
	}
	if job.Tries >= MaxTries {
		return e.startRollback(job, fmt.Errorf("the new binary did not poll in %d starts", job.Tries))
	}
	job.Tries++
	if err := e.save(job); err != nil {
		return err
	}
	within := time.Duration(job.Spec().CheckWithin)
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
	return e.nextOrRollBack(job, StageVerifying, err)
}
