package cli

import (
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// RefuseUnknown makes a group of commands fail for an unknown subcommand. By
// default cobra prints the group's help and succeeds.
func RefuseUnknown(c *cobra.Command) {
	for _, sub := range c.Commands() {
		RefuseUnknown(sub)
	}
	if !c.HasSubCommands() || c.Runnable() {
		return
	}
	c.Args = ExactArgs()
	c.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	c.Annotations = map[string]string{IsGroup: ""}
}

// WithListing adds a subcommand to args that name only a group, so that a group shows what
// it is about: "redflag rollout" is short for "redflag rollout list", and "redflag rollout
// r-01K9" for "redflag rollout show r-01K9".
func WithListing(root *cobra.Command, args []string) []string {
	c, rest, err := root.Find(args)
	if _, group := c.Annotations[IsGroup]; err != nil || !group {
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
			return append(append(strings.Fields(PathOf(c)), sub.Name()), rest...)
		}
	}
	return args
}

// IsGroup marks a command that only groups subcommands.
const IsGroup = "group"

// Arguments requires between least and most arguments.
func Arguments(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < least:
			return Usagef("missing argument\n  next: %s; see --help", cmd.UseLine())
		case len(args) <= most:
			return nil
		case cmd.HasAvailableSubCommands():
			return unknownCommand(cmd, args[0])
		}
		return Usagef("unexpected argument %.40q\n  next: %s; quote values with spaces, and see --help", args[most], cmd.UseLine())
	}
}

// Common validators for the number of arguments.
var (
	AtMostOneArg  = Arguments(0, 1)
	AtLeastOneArg = Arguments(1, math.MaxInt)
)

// ExactArgs requires one argument for each name.
func ExactArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < len(names) {
			return Usagef("missing argument: %s\n  next: %s; see --help", strings.Join(names[len(args):], " "), cmd.UseLine())
		}
		return Arguments(0, len(names))(cmd, args)
	}
}
