package daemon

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/agent"
	"redflag/agent/cluster/identity"
	"redflag/agent/host/system"
	"redflag/agent/packages"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/distro/excluded"
	"redflag/internal/wire/waits"
)

// patching moves the care for a machine's updates between the agent and the machine itself. Each step can be repeated.
type patching struct {
	out     io.Writer
	machine *packages.Machine
	dataDir string
}

func patchingOf(cmd *cobra.Command, dataDir string) patching {
	return patching{out: cmd.OutOrStdout(), machine: packages.Of(&system.System{}), dataDir: dataDir}
}

// newAgentLeave is the hidden command that the package runs when it is removed.
func newAgentLeave() *cobra.Command {
	return &cobra.Command{
		Use:     "leave",
		Short:   "Hold the excluded packages, and give the machine its automatic updates back",
		Example: "  redflag agent leave",
		Args:    cli.ExactArgs(),
		Hidden:  true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			p := patchingOf(cmd, agentDataDir())
			if err := p.giveBack(cmd.Context()); err != nil {
				return err
			}
			if _, err := identity.Load(p.dataDir); err == nil { // a node or an operator's computer was never patched by RedFlag
				p.describeUpdates(cmd.Context())
			}
			return nil
		},
	}
}

// newAgentReturn is the hidden command that the package runs when it is installed again, and starts the agent.
func newAgentReturn() *cobra.Command {
	var noAutoUpdates bool
	cmd := &cobra.Command{
		Use:     "return",
		Short:   "Undo redflag agent leave",
		Example: "  redflag agent return --no-auto-updates",
		Args:    cli.ExactArgs(),
		Hidden:  true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return patchingOf(cmd, agentDataDir()).takeOver(cmd.Context(), noAutoUpdates)
		},
	}
	cmd.Flags().BoolVar(&noAutoUpdates, "no-auto-updates", false, "switch the machine's automatic updates off again")
	return cmd
}

// giveBack switches on the automatic updates that RedFlag has switched off, but only once the excluded packages are held.
func (p patching) giveBack(ctx context.Context) error {
	if manager := p.machine.Manager(); manager != nil {
		if err := p.holdExcluded(manager, time.Now()); err != nil {
			return fmt.Errorf("hold the excluded packages: %w", err)
		}
	}
	return restoreAutoUpdates(ctx, p.machine)
}

func (p patching) holdExcluded(manager *packages.Manager, now time.Time) error {
	known, err := agent.Exclusions(p.dataDir)
	if err != nil {
		return err
	}
	maps.DeleteFunc(known, func(_ string, e agent.Exclusion) bool { return e.IsOver(now) })
	held, err := manager.AddHolds(slices.Collect(maps.Keys(known)))
	if err == nil {
		p.describeHolds(manager, held, known)
	}
	return err
}

// takeOver undoes giveBack. A package stays held unless the agent knows its exclusion, which one with a new identity does
// not. It also stays held while the machine updates itself.
func (p patching) takeOver(ctx context.Context, noAutoUpdates bool) error {
	if noAutoUpdates {
		if err := switchOffAutoUpdates(ctx, p.machine); err != nil {
			return err
		}
	}
	manager := p.machine.Manager()
	if manager == nil {
		return nil
	}
	var release excluded.Packages
	if known, err := agent.Exclusions(p.dataDir); err == nil && manager.SelfUpgrades(ctx) == "" {
		release = slices.Collect(maps.Keys(known))
	}
	held, err := manager.ReleaseHolds(release)
	if err != nil {
		return fmt.Errorf("release the packages that were held when RedFlag was removed: %w", err)
	}
	p.describeHolds(manager, held, nil)
	return nil
}

func (p patching) describeHolds(manager *packages.Manager, held excluded.Packages, known map[string]agent.Exclusion) {
	if len(held) == 0 {
		return
	}
	var lines []string
	for _, entry := range held {
		switch e := known[entry]; {
		case e.Policy != "":
			entry += " (left out by the policy " + e.Policy + ")"
		case !e.Until.IsZero():
			entry += " (excluded until " + e.Until.UTC().Format("2006-01-02 15:04 MST") + ", but the hold does not end by itself)"
		}
		lines = append(lines, entry)
	}
	fmt.Fprintf(p.out, "%s keeps these packages back, because they were excluded in RedFlag:\n  %s\nTo release one, %s.\n",
		manager.Name(), strings.Join(lines, "\n  "), manager.HowToRelease())
}

// describeUpdates looks at the machine, because it may have had no automatic updates before RedFlag either.
func (p patching) describeUpdates(ctx context.Context) {
	updaters := slices.DeleteFunc(p.machine.Updaters(ctx), func(name string) bool { return name == waits.Snapd })
	switch {
	case len(updaters) > 0:
		fmt.Fprintf(p.out, "This machine's automatic updates are on (%s).\n", updaters[0])
	case p.machine.Manager() != nil:
		fmt.Fprintf(p.out, "This machine's automatic updates are off, so nothing patches it now. To switch them on, %s.\n", p.howToSwitchOn())
	}
}

func (p patching) howToSwitchOn() string {
	switch {
	case p.machine.Exists(aptOffFile):
		return "delete /" + aptOffFile + ", which somebody has edited"
	case p.machine.Manager().Name() == "apt":
		return "install unattended-upgrades, and run dpkg-reconfigure unattended-upgrades"
	case p.machine.Manager().Name() == "dnf":
		return "install dnf-automatic, set apply_updates = yes, and enable its timer"
	}
	return "enable os-update.timer or transactional-update.timer"
}
