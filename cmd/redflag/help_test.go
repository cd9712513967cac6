package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"redflag/cmd/redflag/command"
	"redflag/cmd/redflag/internal/cli"
)

// maxUngrouped is the number of flags that --help may show as one list.
const maxUngrouped = 15

// TestHelpTeaches: the help of every command that users see has an example, one name for the command, and
// each visible flag once. If there are many flags, the common ones are first.
func TestHelpTeaches(t *testing.T) {
	seen := 0
	var walk func(*cobra.Command)
	walk = func(parent *cobra.Command) {
		for _, c := range parent.Commands() {
			if !c.IsAvailableCommand() || c.Name() == "completion" { // cobra writes that help
				continue
			}
			var help strings.Builder
			c.SetOut(&help)
			require.NoError(t, c.Help())
			require.Contains(t, help.String(), "Examples:", c.CommandPath())
			require.NotContains(t, help.String(), "Aliases:", c.CommandPath())
			_, sections, _ := strings.Cut(help.String(), c.Example)
			visible := 0
			c.LocalFlags().VisitAll(func(f *pflag.Flag) {
				lines := regexp.MustCompile(`(?m)^  (-\w,|   ) --`+f.Name+` `).FindAllString(sections, -1)
				if f.Hidden {
					require.Empty(t, lines, c.CommandPath())
				} else {
					require.Len(t, lines, 1, "%s --%s", c.CommandPath(), f.Name)
					visible++
				}
			})
			if visible > maxUngrouped {
				require.Regexp(t, `(?s)\nCommon flags:\n.*\nOther flags:\n`, sections, "add %s to cli.GroupsOf", c.CommandPath())
			}
			seen++
			walk(c)
		}
	}
	walk(newRoot())
	require.Greater(t, seen, 100)
}

// TestGroupsOfFlags: the table of groups has no command or flag that was renamed.
func TestGroupsOfFlags(t *testing.T) {
	root := newRoot()
	for path, groups := range cli.GroupsOf {
		c, _, err := root.Find(strings.Fields(path))
		require.NoError(t, err)
		require.Equal(t, path, cli.PathOf(c))
		for _, g := range groups {
			for name := range strings.FieldsSeq(g.Names) {
				require.NotNil(t, c.LocalFlags().Lookup(name), "%s --%s", path, name)
			}
		}
	}
}

// The limits of a list of subcommands.
const (
	maxInGroup  = 8
	screenWidth = 80
)

// TestGroupsOfCommands: no list of subcommands is long, and the table of groups names each visible subcommand once.
func TestGroupsOfCommands(t *testing.T) {
	tables := 0
	for _, c := range visibleCommands(newRoot()) {
		var shown, named []string
		for _, g := range cli.CommandGroups(c) {
			require.LessOrEqual(t, len(g.Commands), maxInGroup, "divide %q of %s in cli.CommandGroupsOf", g.Title, c.CommandPath())
			for _, sub := range g.Commands {
				shown = append(shown, sub.Name())
			}
		}
		for _, g := range cli.CommandGroupsOf[cli.PathOf(c)] {
			named = append(named, strings.Fields(g.Names)...)
		}
		if named != nil {
			tables++
			require.Equal(t, named, shown, "the subcommands of %s in cli.CommandGroupsOf", c.CommandPath())
		}
	}
	require.Len(t, cli.CommandGroupsOf, tables, "the table has a command that was renamed")
}

// printed returns what a command line prints.
func printed(t *testing.T, args ...string) string {
	t.Helper()
	var out strings.Builder
	root := newRoot()
	root.SetOut(&out)
	_, err := command.Run(t.Context(), root, nil, args)
	require.NoError(t, err)
	return out.String()
}

// TestHelpIsAMap: redflag --help begins with one sentence and the everyday commands, and has one line for each command.
func TestHelpIsAMap(t *testing.T) {
	help := printed(t, "--help")
	require.Regexp(t, `^[^.\n]+\.\n\nEvery day:\n  status `, help)
	for line := range strings.SplitSeq(help, "\n") {
		require.LessOrEqual(t, len(line), screenWidth, line)
	}
	for _, g := range cli.CommandGroups(newRoot()) {
		for _, c := range g.Commands {
			require.Regexp(t, `\n  `+c.Name()+` +`+regexp.QuoteMeta(c.Short)+`\n`, help, "shorten the text of %s", c.Name())
		}
	}
}

func TestHelpTopics(t *testing.T) {
	manual := printed(t, "manual")
	for topic, want := range map[string]string{
		"values": "512MiB", "ids": "prefix", "environment": "REDFLAG_DEBUG=true", "exit-codes": "5  no node answered",
	} {
		text := printed(t, topic, "--help")
		require.Contains(t, text, want)
		require.NotContains(t, text, "Usage:")
		require.Equal(t, text, printed(t, "help", topic))
		require.Equal(t, text, printed(t, topic))
		require.Contains(t, manual, want)
	}
}
