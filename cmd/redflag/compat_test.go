package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"redflag/cmd/redflag/internal/cli"
	"redflag/e2e/compat"
)

// The commands and flags of the last release still exist, so scripts written for it keep working.
func TestReleasedCommandLine(t *testing.T) {
	s := compat.Surface{File: "cli.txt"}
	s.Check(t, []byte(strings.Join(commandLines(newRoot()), "\n")+"\n"))
}

// recordedConfigDir stands for the configuration directory of whichever user runs the test.
const recordedConfigDir = "/root/.config/redflag"

var (
	argument = regexp.MustCompile(`[A-Z][A-Z|=_:./-]*`)
	defaults = regexp.MustCompile(`^(0|false|\[\]|0s)$`)
)

// commandLines lists the commands below c with their arguments and flags, including the hidden
// ones, which installed units and other processes call.
func commandLines(c *cobra.Command) []string {
	path := c.CommandPath()
	lines := []string{path}
	usage := strings.TrimSuffix(strings.TrimPrefix(c.UseLine(), path), "[flags]")
	if args := strings.TrimSpace(argument.ReplaceAllString(usage, "ARG")); args != "" {
		lines = append(lines, path+" "+args)
		lines = append(lines, path+" "+strings.ReplaceAll(args, "[ARG]", "ARG")) // an argument that has become optional can still be given
	}
	for _, a := range c.Aliases {
		lines = append(lines, strings.TrimSuffix(path, c.Name())+a)
	}
	c.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		flag := path + " --" + f.Name
		lines = append(lines, flag+" "+f.Value.Type())
		if f.Shorthand != "" {
			lines = append(lines, path+" -"+f.Shorthand)
		}
		if f.DefValue != "" && !defaults.MatchString(f.DefValue) {
			lines = append(lines, flag+" is "+strings.Replace(f.DefValue, cli.ConfigDir(), recordedConfigDir, 1)+" by default")
		}
		if _, required := f.Annotations[cobra.BashCompOneRequiredFlag]; required {
			lines = append(lines, path+" demands --"+f.Name)
		}
	})
	for _, sub := range c.Commands() {
		lines = append(lines, commandLines(sub)...)
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}
