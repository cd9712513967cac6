package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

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
