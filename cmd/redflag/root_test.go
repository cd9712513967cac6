package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/cmd/redflag/internal/cli"
)

// TestCommandTree: every command is listed once and says what it does.
func TestCommandTree(t *testing.T) {
	var walk func(*cobra.Command)
	walk = func(c *cobra.Command) {
		require.NotEmpty(t, c.Short, c.CommandPath())
		seen := map[string]bool{}
		for _, sub := range c.Commands() {
			require.False(t, seen[sub.Name()], "%s is there twice", sub.CommandPath())
			seen[sub.Name()] = true
			walk(sub)
		}
	}
	walk(newRoot())
}

// TestUnknownSubcommands: a word that is not a command is wrong usage, even below a
// group of commands.
func TestUnknownSubcommands(t *testing.T) {
	for _, args := range []string{"craete", "rollout craete", "keys revokee KEY", "token lst --json"} {
		err := run(t.Context(), strings.Fields(args))
		require.Equal(t, cli.ExitUsage, cli.ExitCode(err), "%s: %v", args, err)
	}
	require.Equal(t, 1, strings.Count(run(t.Context(), []string{"rollout", "craete"}).Error(), "next:"))
	require.NoError(t, run(t.Context(), []string{"snapshot"}))
}

// TestGroupsList: a group without a subcommand shows what it is about.
func TestGroupsList(t *testing.T) {
	for args, want := range map[string]string{
		"rollout": "rollout list", "token --json": "token list --json", "metrics": "metrics updates",
		"keys": "keys status", "ca": "ca status", "swarm --limit 5": "swarm list --limit 5", "snapshot": "snapshot",
		"rollout r-01K9 --watch": "rollout show r-01K9 --watch", "rollout --help": "rollout --help", "rollout craete": "rollout craete", "agents": "agents",
		"agents list": "agents", "agent list --csv": "agents --csv", "rollouts list": "rollout list", "patch list": "patches", "keys list": "keys status",
		"patches --by machine list": "patches --by machine", "patches sets list": "patches sets", "settings list": "settings", "commands list --failed": "commands --failed",
		"artifacts list":       "artifacts",
		"agents --search list": "agents --search list", "agents show list": "agents show list", "agents list revoke a": "agents list revoke a",
		"backup list": "backup list", "list": "list",
	} {
		require.Equal(t, want, strings.Join(cli.WithListing(newRoot(), strings.Fields(args)), " "))
	}
}

// TestListingsShareTheirFlags: every command that lists objects has --json and --limit.
func TestListingsShareTheirFlags(t *testing.T) {
	for _, path := range []string{
		"agents", "agents outdated", "artifacts", "audit", "commands", "desired", "events", "images", "logs",
		"mirror origins", "nodes", "operator list", "patches", "patches sets", "pools", "pools tasks", "regions", "rollout list",
		"settings history", "sites", "swarm list", "token list",
	} {
		c, _, err := newRoot().Find(strings.Fields(path))
		require.NoError(t, err)
		require.Equal(t, path, cli.PathOf(c))
		for _, flag := range []string{"json", "limit"} {
			require.NotNil(t, c.Flag(flag), "%s has no --%s", path, flag)
		}
	}
}

func TestListWorksAfterEveryNoun(t *testing.T) {
	for noun := range strings.FieldsSeq(`agents artifacts audit ca commands compliance desired events health images keys logs metrics mirror
		node nodes operators packages patches pools regions rollouts settings sites swarms tokens`) {
		require.NoError(t, parse([]string{noun, "list", "--json"}), noun)
	}
	for _, noun := range []string{"agents", "commands", "packages", "patches", "sites"} {
		require.ErrorContains(t, run(t.Context(), []string{noun, "list", "--csv", "--json"}), "either --csv or --json", noun)
	}
}

// TestExamplesAreCommands: every example in a help text has a command, flags and arguments
// of this version.
func TestExamplesAreCommands(t *testing.T) {
	examples := 0
	var walk func(*cobra.Command)
	walk = func(c *cobra.Command) {
		for line := range strings.Lines(strings.ReplaceAll(c.Example, "\\\n", " ")) {
			for _, command := range words(strings.TrimSpace(line)) {
				if args, ok := redflagOf(command); ok {
					examples++
					require.NoError(t, parse(args), "%s: %s", c.CommandPath(), line)
				}
			}
		}
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk(newRoot())
	require.Greater(t, examples, 100)
}

// TestObjectsOfCommands: the table of arguments has no command that was renamed.
func TestObjectsOfCommands(t *testing.T) {
	for path := range cli.ArgumentsOf {
		c, _, err := newRoot().Find(strings.Fields(path))
		require.NoError(t, err)
		require.Equal(t, path, cli.PathOf(c))
		require.NotNil(t, c.ValidArgsFunction, path)
	}
	for _, path := range cli.NamesInFull {
		c, _, err := newRoot().Find(strings.Fields(path))
		require.NoError(t, err)
		require.Equal(t, path, cli.PathOf(c))
	}
}

// TestTablesDoATerminalNoHarm: what a machine says of itself is shown, and not
// acted on.
func TestTablesDoATerminalNoHarm(t *testing.T) {
	var out bytes.Buffer
	require.NoError(t, cli.PrintTable(&out, "", []string{"A"}, [][]string{{"red\x1b[2K\u009b2K\u202eflag\r\n"}}))
	require.Equal(t, "A\nred [2K 2K flag\n", strings.ReplaceAll(out.String(), "  \n", "\n"))
}
