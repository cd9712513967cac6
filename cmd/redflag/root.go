package main

import (
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

const rootLong = `RedFlag distributes signed updates to machines in many regions.

Nodes form one Raft cluster and seed a BitTorrent swarm. Agents poll the nearest
node for commands, verify the operator's signature, download from their peers
under bandwidth caps, install atomically and report the result.

Every flag can also be set in the environment (REDFLAG_DATA_DIR for --data-dir)
or in the YAML file that --config names (data-dir: …). A flag takes precedence
over the environment, and the environment over the file.

IDs can be shortened to a beginning that no other ID has (r-01K9). Commands that change an
agent, a node or an operator need its whole name. The shell completes IDs, names and
selectors: see redflag completion --help.

Exit codes: 0 success, 1 failure, 2 wrong usage, 3 not found, 4 not allowed,
5 no server answered or the outcome is unknown, 6 exists already or cannot be changed now.`

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:           "redflag",
		Short:         "Distribute signed updates to machines in many regions, from peer to peer",
		Long:          rootLong,
		Example:       "  redflag demo --once",
		SilenceErrors: true,
		SilenceUsage:  true,
		Version:       version,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			return layer(cmd)
		},
	}
	root.SetVersionTemplate(versionLine())
	root.PersistentFlags().String("config", "", "YAML file with values for flags that are not set")
	root.SetFlagErrorFunc(flagError)
	root.AddGroup(
		&cobra.Group{ID: "run", Title: "Run nodes and agents:"},
		&cobra.Group{ID: "operate", Title: "Operate the cluster:"},
		&cobra.Group{ID: "trust", Title: "Manage keys and access:"},
	)
	root.AddCommand(
		newNodeCommand(), newAgentCommand(), newDemoCommand(),
		newPublishCommand(), newRolloutCommand(), newDesiredCommand(), newSwarmCommand(), newCommandsCommand(), newAgentsCommand(), newPoolsCommand(), newRegionsCommand(), newMirrorCommand(), newImagesCommand(), newPatchesCommand(),
		newEventsCommand(), newNotifyCommand(),
		newInventoryCommand(), newComplianceCommand(), newReportCommand(),
		newNodesCommand(), newSnapshotCommand(), newSettingsCommand(), newHealthCommand(), newDashboardCommand(), newLogsCommand(), newMetricsCommand(), newArtifactsCommand(),
		newKeysCommand(), newBundleCommand(), newTokenCommand(), newCACommand(), newOperatorCommand(), newAuditCommand(), newVersionCommand(), newTUFClientCommand(), newAptMethod(),
	)
	root.AddCommand(newPluginCommands()...)
	root.InitDefaultCompletionCmd() // now, so that refuseUnknown covers it
	for _, c := range root.Commands() {
		refuseUnknown(c)
	}
	nameArguments(root)
	noteRepeated(root)
	readValues(root)
	root.AddCommand(newValuesHelp(), newManualCommand())
	return root
}

// refuseUnknown makes a group of commands fail for an unknown subcommand. By
// default cobra prints the group's help and succeeds.
func refuseUnknown(c *cobra.Command) {
	for _, sub := range c.Commands() {
		refuseUnknown(sub)
	}
	if !c.HasSubCommands() || c.Runnable() {
		return
	}
	c.Args = exactArgs()
	c.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	c.Annotations = map[string]string{isGroup: ""}
}

// withListing adds a subcommand to args that name only a group, so that a group shows what
// it is about: "redflag rollout" is short for "redflag rollout list", and "redflag rollout
// r-01K9" for "redflag rollout show r-01K9".
func withListing(root *cobra.Command, args []string) []string {
	c, rest, err := root.Find(args)
	if _, group := c.Annotations[isGroup]; err != nil || !group {
		return args
	}
	shown := []string{"list", "status", "updates"}
	if len(rest) > 0 {
		switch {
		case rest[0] == "-h" || rest[0] == "--help":
			return args
		case strings.HasPrefix(rest[0], rolloutObject.prefix):
			shown = []string{"show"}
		case !strings.HasPrefix(rest[0], "-"):
			return args
		}
	}
	for _, sub := range c.Commands() {
		if slices.Contains(shown, sub.Name()) {
			return append(append(strings.Fields(pathOf(c)), sub.Name()), rest...)
		}
	}
	return args
}

// isGroup marks a command that only groups subcommands.
const isGroup = "group"

// arguments requires a number of arguments in a range.
func arguments(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < least:
			return usagef("missing argument\n  next: %s; see --help", cmd.UseLine())
		case len(args) <= most:
			return nil
		case cmd.HasAvailableSubCommands():
			return unknownCommand(cmd, args[0])
		}
		return usagef("unexpected argument %.40q\n  next: %s; quote values with spaces, and see --help", args[most], cmd.UseLine())
	}
}

var (
	atMostOneArg  = arguments(0, 1)
	atLeastOneArg = arguments(1, math.MaxInt)
)

// exactArgs requires one argument for each name.
func exactArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < len(names) {
			return usagef("missing argument: %s\n  next: %s; see --help", strings.Join(names[len(args):], " "), cmd.UseLine())
		}
		return arguments(0, len(names))(cmd, args)
	}
}
