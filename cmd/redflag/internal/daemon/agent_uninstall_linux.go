package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"redflag/agent"
	"redflag/agent/cluster/identity"
	"redflag/agent/fetch/images"
	"redflag/agent/host/boot"
	"redflag/agent/host/service"
	"redflag/agent/status"
	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// uninstall removes the agent from a machine. Each step can be repeated.
type uninstall struct {
	patching

	cmd *cobra.Command
}

func agentDataDir() string { return service.DataDir() }

func uninstallAgent(cmd *cobra.Command, dataDir string, yes bool) error {
	if os.Geteuid() != 0 {
		return cannotUninstall()
	}
	u := &uninstall{cmd: cmd, patching: patchingOf(cmd, cmp.Or(dataDir, agentDataDir()))}
	if err := cli.Confirm(cmd, yes, "Remove RedFlag's agent, its identity and its data from this machine?", "nothing was removed"); err != nil {
		return err
	}
	if err := u.checkIdle(cmd.Context()); err != nil {
		return err
	}
	return u.run(cmd.Context())
}

// checkIdle refuses while the machine needs its agent to finish a change, or to undo it.
func (u *uninstall) checkIdle(ctx context.Context) error {
	if s, err := status.Read(ctx, u.dataDir); err == nil { // a stopped agent does not answer
		for _, c := range s.Commands {
			if c.State == api.StateRunning {
				return api.Errorf(api.CodeConflict, "nothing was removed, because the agent is at work: %s", c.What).
					WithHint("repeat the command when redflag agent status shows that it has finished; an operator can end it with: redflag commands cancel %s", c.ID)
			}
		}
	}
	if locked := u.machine.PackageLocked(); locked != nil && *locked {
		return api.Errorf(api.CodeConflict, "nothing was removed, because the package manager is at work").WithHint("repeat the command when it has finished")
	}
	return cmp.Or(u.checkKernel(), u.checkSlots())
}

// checkSlots refuses while only the agent marks the slot of a RAUC device as good. The bootloader would give up on both slots.
func (u *uninstall) checkSlots() error {
	record := agent.SlotRecord(u.dataDir)
	if record == "" || len(matching(u.machine.System, "etc/systemd/system/*.wants/rauc-mark-good.service")) > 0 {
		return nil
	}
	return api.Errorf(api.CodeConflict, "nothing was removed, because the agent marks this device's slot as good, and without that it would stop booting").
		WithHint("run systemctl enable rauc-mark-good.service, and repeat the command; if another program marks the slot, delete %s instead", record)
}

// checkKernel refuses while only RedFlag's hold keeps GRUB from a kernel that may not boot.
func (u *uninstall) checkKernel() error {
	release := boot.Of(u.machine.System).Unproven()
	if release == "" {
		return nil
	}
	running, _ := u.machine.Fact("proc/sys/kernel/osrelease") // a machine with a hold has /proc
	return unprovenKernel(release, running)
}

func unprovenKernel(release, running string) *api.Error {
	if release == running { // it may be the machine's only kernel
		return api.Errorf(api.CodeConflict, "RedFlag must stay, because GRUB would boot a new build or initramfs of the kernel %s, which is untested or has failed", release).
			WithHint("let RedFlag finish its reboot, or repair the cause and run redflag rollout retry ID; then repeat the command. Do not remove that kernel, because the machine runs on it")
	}
	return api.Errorf(api.CodeConflict, "RedFlag must stay, because GRUB would boot the kernel %s, which is untested or has failed", release).
		WithHint("let RedFlag finish its reboot, or remove that kernel's package; then repeat the command")
}

// run gives the machine its own updates back before it deletes anything, and removes the program last.
func (u *uninstall) run(ctx context.Context) error {
	id := "ID"
	if creds, err := identity.Load(u.dataDir); err == nil { // an earlier run may have deleted it
		id = creds.Identity().ID
	}
	if err := service.Stop(ctx); err != nil {
		return err
	}
	steps := []func(context.Context) error{u.giveBack, u.downloadDirectly, u.releaseGRUB, u.removeData, u.removeService, u.removeProgram}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return fmt.Errorf("the removal is not complete; correct this, and repeat the command: %w", err)
		}
	}
	u.describeUpdates(ctx)
	fmt.Fprintln(u.out, "This machine will be reported as silent until it is revoked or replaced.")
	// After a replacement the ID belongs to the new machine, and only the nodes know of that.
	fmt.Fprintf(u.out, "  next: unless a new machine has taken this one's place, run on your computer: redflag agents revoke %s\n", id)
	return nil
}

func (u *uninstall) downloadDirectly(context.Context) error {
	if _, err := u.machine.Disable(); err != nil {
		return err
	}
	return (&imagesFlags{dataDir: u.dataDir}).disable(u.cmd, images.Engines)
}

func (u *uninstall) releaseGRUB(ctx context.Context) error {
	if err := u.checkKernel(); err != nil { // the agent may have begun a command before it stopped
		return err
	}
	return boot.Of(u.machine.System).Release(ctx)
}

// removeData empties only the default directory. One that an admin has chosen may hold other things too.
func (u *uninstall) removeData(context.Context) error {
	if _, err := os.Stat(u.dataDir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if u.dataDir != service.DefaultDataDir {
		fmt.Fprintf(u.out, "kept %s, which you have chosen as the data directory; only the agent's identity is deleted there\n", u.dataDir)
		return agent.ResetIdentity(u.dataDir)
	}
	kept, err := agent.RemoveData(u.dataDir)
	for _, path := range kept {
		fmt.Fprintf(u.out, "kept %s, which has your own files\n", path)
	}
	return err
}

func (u *uninstall) removeService(ctx context.Context) error {
	if err := os.RemoveAll(u.machine.Path(configDir, "agent.env")); err != nil {
		return err
	}
	return service.Remove(ctx)
}
