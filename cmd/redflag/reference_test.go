package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/testing/referencetest"
)

const (
	commandsReference = repository + "/docs/reference/commands.md"
	commandsIntro     = `# Commands

This page has the help of every command. Flags that several commands have in common are described once, under
[Shared flags](#shared-flags). A command also takes the flags that it inherits from the command above it.

Some other spellings work too, although the help does not show them: ` + "`list`" + ` after any noun, an ID without ` + "`show`" + `,
` + "`rollout create NAME@VERSION`, `rollout cancel`, and `rollout create --kind`" + ` with a kind that has a command of its own.
`
	// sharedFrom is the number of commands from which the same flag is described only once.
	sharedFrom = 3
	helpWidth  = 120
)

func TestCommandsAreDocumented(t *testing.T) {
	root := newRoot()
	cli.EachFlag(root, forAnyMachine)
	commands := visibleCommands(root)
	shared := sharedFlags(commands)
	var page strings.Builder
	page.WriteString(commandsIntro)
	for _, g := range cli.CommandGroups(root) {
		fmt.Fprintf(&page, "\n%s:\n\n", g.Title)
		for _, c := range g.Commands {
			fmt.Fprintf(&page, "- [%s](#redflag-%[1]s): %s\n", c.Name(), c.Short)
		}
	}
	for _, c := range commands {
		level := "###"
		if c == root || c.Parent() == root {
			level = "##"
		}
		fmt.Fprintf(&page, "\n%s %s\n\n```text\n%s\n```\n", level, c.CommandPath(), helpOf(c, shared))
	}
	fmt.Fprintf(&page, "\n## Shared flags\n\n```text\n%s```\n", shared.FlagUsagesWrapped(helpWidth))
	referencetest.Check(t, commandsReference, page.String())
}

// forAnyMachine replaces the defaults that depend on the machine which runs the test.
func forAnyMachine(f *pflag.Flag) {
	if rest, ok := strings.CutPrefix(f.DefValue, cli.ConfigDir()); ok {
		f.DefValue = "~/.config/redflag" + rest
	}
	if f.Name == "id" && f.DefValue != "" {
		f.Usage, f.DefValue = f.Usage+" (default: the host name)", ""
	}
}

// visibleCommands returns c, and all commands and help topics below it that --help lists.
func visibleCommands(c *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{c}
	for _, sub := range c.Commands() {
		if !sub.Hidden {
			all = append(all, visibleCommands(sub)...)
		}
	}
	return all
}

// meaningOf is the same for two flags that the help describes in the same way.
func meaningOf(f *pflag.Flag) string {
	return strings.Join([]string{f.Name, f.Shorthand, f.Value.Type(), f.Usage, f.DefValue}, "\n")
}

// sharedFlags returns the most frequent meaning of each flag, if at least sharedFrom commands have it.
func sharedFlags(commands []*cobra.Command) *pflag.FlagSet {
	count, flags := map[string]int{}, map[string]*pflag.Flag{}
	for _, c := range commands {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			count[meaningOf(f)]++
			flags[meaningOf(f)] = f
		})
	}
	shared := &pflag.FlagSet{SortFlags: true}
	for _, meaning := range slices.SortedFunc(maps.Keys(count), func(a, b string) int { return cmp.Or(count[b]-count[a], cmp.Compare(a, b)) }) {
		if f := flags[meaning]; count[meaning] >= sharedFrom && shared.Lookup(f.Name) == nil {
			shared.AddFlag(f)
		}
	}
	return shared
}

// helpOf returns the help of a command, with only the names of its shared and inherited flags.
func helpOf(c *cobra.Command, shared *pflag.FlagSet) string {
	parts := []string{cmp.Or(c.Long, c.Short)}
	if _, group := c.Annotations[cli.IsGroup]; c.Runnable() && !group {
		parts = append(parts, "Usage:\n  "+c.UseLine())
	}
	if c.Example != "" {
		parts = append(parts, "Examples:\n"+c.Example)
	}
	for _, g := range cli.FlagGroups(c) {
		own, names := &pflag.FlagSet{}, []string(nil)
		g.Flags.VisitAll(func(f *pflag.Flag) {
			if s := shared.Lookup(f.Name); s != nil && meaningOf(s) == meaningOf(f) {
				names = append(names, "--"+f.Name)
			} else {
				own.AddFlag(f)
			}
		})
		text := g.Title + ":\n" + own.FlagUsagesWrapped(helpWidth)
		if len(names) > 0 {
			text += "      shared: " + strings.Join(names, ", ")
		}
		parts = append(parts, text)
	}
	var inherited []string
	c.InheritedFlags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "config" { // every command has it
			inherited = append(inherited, "--"+f.Name)
		}
	})
	if len(inherited) > 0 {
		parts = append(parts, "Inherited flags: "+strings.Join(inherited, ", "))
	}
	for i, part := range parts {
		parts[i] = strings.TrimSpace(part)
	}
	return strings.Join(parts, "\n\n")
}
