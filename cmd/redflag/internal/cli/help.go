package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// ArrangeHelp makes --help show subcommands and flags in their groups, for root and all commands below it. It leaves
// out the aliases of a command, so that the help teaches one name.
func ArrangeHelp(root *cobra.Command) {
	root.SetHelpFunc(func(c *cobra.Command, _ []string) { printHelp(c.OutOrStdout(), c) })
	root.SetUsageFunc(func(c *cobra.Command) error { // cobra calls it for an unknown help topic
		printHelp(c.OutOrStderr(), c)
		return nil
	})
}

// printHelp prints the help of c. The subcommands follow the first paragraph, so that they are on the first screen.
func printHelp(w io.Writer, c *cobra.Command) {
	width := terminalWidth(w)
	summary, details, _ := strings.Cut(cmp.Or(c.Long, c.Short), "\n\n")
	sections := []string{summary}
	sections = append(sections, commandSections(c, max(width, leastWidth))...)
	sections = append(sections, details)
	if !c.IsAdditionalHelpTopicCommand() {
		sections = append(sections, usageSections(c, width)...)
	}
	for i, text := range sections {
		sections[i] = strings.TrimRight(text, " \n")
	}
	sections = slices.DeleteFunc(sections, func(text string) bool { return text == "" })
	fmt.Fprintln(w, strings.Join(sections, "\n\n"))
}

// commandSections returns a section for each group of the subcommands of c.
func commandSections(c *cobra.Command, width int) (sections []string) {
	groups := CommandGroups(c)
	longest := 0
	for _, g := range groups {
		for _, sub := range g.Commands {
			longest = max(longest, len(sub.Name()))
		}
	}
	for _, g := range groups {
		var lines strings.Builder
		for _, sub := range g.Commands {
			lines.WriteString(hanging(fmt.Sprintf("  %-*s  ", longest, sub.Name()), sub.Short, width))
		}
		sections = append(sections, section(g.Title, lines.String()))
	}
	return sections
}

// usageSections returns the sections that say how to call c. A width of 0 keeps each flag on one line.
func usageSections(c *cobra.Command, width int) []string {
	usage, more := "", ""
	if c.Runnable() {
		usage = "  " + c.UseLine() + "\n"
	}
	if c.HasAvailableSubCommands() {
		usage += "  " + c.CommandPath() + " COMMAND [flags]"
		more = "To learn more, run: " + c.CommandPath() + " COMMAND --help"
	}
	sections := []string{section("Usage", usage), section("Examples", c.Example)}
	for _, g := range FlagGroups(c) {
		sections = append(sections, section(g.Title, g.Flags.FlagUsagesWrapped(width)))
	}
	return append(sections, section("Global flags", c.InheritedFlags().FlagUsagesWrapped(width)), more)
}

// section returns lines under a title, or "" if there are none.
func section(title, lines string) string {
	if lines == "" {
		return ""
	}
	return title + ":\n" + lines
}
