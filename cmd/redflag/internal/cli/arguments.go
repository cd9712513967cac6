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
// r-01K9" for "redflag rollout show r-01K9". It also makes "list" work after every noun.
func WithListing(root *cobra.Command, args []string) []string {
	args = withoutList(root, withListedNoun(root, args))
	c, rest, err := root.Find(args)
	if _, group := c.Annotations[IsGroup]; err != nil || !group {
		return args
	}
	shown := groupListings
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

// groupListings are the names of the subcommands that show what a group is about.
var groupListings = []string{"list", "status", "updates"}

// unlimitedListings are the commands that list something, and have no --limit.
var unlimitedListings = []string{"agents readiness", "compliance", "health", "mirror", "settings", "upcoming"}

// lists reports whether c prints a listing when it gets no arguments. For other commands, such as backup,
// the word "list" can be a file.
func lists(c *cobra.Command) bool {
	if _, group := c.Annotations[IsGroup]; group {
		return slices.ContainsFunc(c.Commands(), func(sub *cobra.Command) bool { return slices.Contains(groupListings, sub.Name()) })
	}
	return (c.Flag("limit") != nil && c.ValidateArgs(nil) == nil) || slices.Contains(unlimitedListings, PathOf(c))
}

// withListedNoun corrects the number of the noun before "list", as in "rollouts list" and "agent list".
func withListedNoun(root *cobra.Command, args []string) []string {
	i := slices.Index(args, "list") - 1
	if i < 0 {
		return args
	}
	for _, noun := range []string{args[i], args[i] + "s", args[i] + "es", strings.TrimSuffix(args[i], "s")} {
		head := append(slices.Clone(args[:i]), noun)
		if c, _, err := root.Find(head); err == nil && c.Name() == noun && lists(c) {
			return append(head, args[i+1:]...)
		}
	}
	return args
}

// withoutList removes "list" after a command that lists by itself.
func withoutList(root *cobra.Command, args []string) []string {
	c, _, err := root.Find(args)
	if err != nil || !lists(c) {
		return args
	}
	probe := &cobra.Command{Use: "list"} // so that cobra tells the word from the value of a flag
	c.AddCommand(probe)
	found, rest, _ := root.Find(args)
	c.RemoveCommand(probe)
	short := append(strings.Fields(PathOf(c)), rest...)
	if same, _, _ := root.Find(short); found != probe || same != c { // "agents list revoke" must not revoke
		return args
	}
	return short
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
		return Usagef("unexpected argument %.40q\n  next: %s (quote values with spaces; see --help for details)", args[most], cmd.UseLine())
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
