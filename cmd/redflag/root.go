package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v4"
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
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return usageError{fmt.Errorf("%w\n  next: %s --help", err, cmd.CommandPath())}
	})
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
	readDurations(root)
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
	c.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return usageError{fmt.Errorf("unknown command %q for %q\n  next: %s --help", args[0], cmd.CommandPath(), cmd.CommandPath())}
		}
		return nil
	}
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

// layer sets the flags that are not on the command line, from the environment or
// else from the --config file.
func layer(cmd *cobra.Command) error {
	if _, group := cmd.Annotations[isGroup]; group { // prints its help only
		return nil
	}
	file, err := readConfigFile(cmd.Flags())
	if err != nil {
		return usageError{err}
	}
	var errs []error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		values, inFile := file[f.Name]
		delete(file, f.Name)
		if f.Changed || f.Name == "help" {
			return
		}
		source := "--config file"
		if env, ok := os.LookupEnv(envName(f.Name)); ok {
			values, inFile, source = []string{env}, true, envName(f.Name)
		}
		if !inFile {
			return
		}
		for _, v := range values {
			if err := cmd.Flags().Set(f.Name, v); err != nil {
				errs = append(errs, fmt.Errorf("%s: %s: %w", source, f.Name, err))
			}
		}
	})
	for name := range file {
		errs = append(errs, fmt.Errorf("--config file: %q is not a flag of %s", name, cmd.CommandPath()))
	}
	if err := errors.Join(errs...); err != nil {
		return usageError{err}
	}
	return nil
}

func envName(flag string) string {
	return "REDFLAG_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// readConfigFile returns the values of a YAML mapping by flag name. Lists and
// mappings become repeated values ("key=value" for a mapping).
func readConfigFile(flags *pflag.FlagSet) (map[string][]string, error) {
	path, _ := flags.GetString("config")
	if path == "" {
		path = os.Getenv("REDFLAG_CONFIG")
	}
	if path == "" {
		return map[string][]string{}, nil
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read config: %w", err)
	}
	var raw map[string]any
	if len(bytes.TrimSpace(b)) > 0 {
		if err := yaml.Unmarshal(b, &raw); err != nil {
			return nil, fmt.Errorf("read config %s: %w", path, err)
		}
	}
	out := make(map[string][]string, len(raw))
	for k, v := range raw {
		switch v := v.(type) {
		case []any:
			for _, e := range v {
				out[k] = append(out[k], fmt.Sprint(e))
			}
		case map[string]any:
			for name, e := range v {
				out[k] = append(out[k], fmt.Sprintf("%s=%v", name, e))
			}
		default:
			out[k] = []string{fmt.Sprint(v)}
		}
	}
	return out, nil
}

// asUsage turns an error of check into a usage error with a hint.
func asUsage(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return usageError{fmt.Errorf("%w\n  next: %s --help", err, cmd.CommandPath())}
		}
		return nil
	}
}

var (
	atMostOneArg  = asUsage(cobra.MaximumNArgs(1))
	atLeastOneArg = asUsage(cobra.MinimumNArgs(1))
)

// exactArgs requires one argument for each name. Its error lists the names.
func exactArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == len(names) {
			return nil
		}
		want := "no argument"
		if len(names) > 0 {
			want = strings.Join(names, " ")
		}
		return usageError{fmt.Errorf("%s takes %s, got %d arguments\n  next: %s --help", cmd.CommandPath(), want, len(args), cmd.CommandPath())}
	}
}
