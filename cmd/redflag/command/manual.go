package command

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"redflag/cmd/redflag/internal/cli"
)

// newManualCommand is the hidden command that writes the man page for the packages.
func newManualCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "manual",
		Short:   "Print the help of all commands as one man page",
		Example: "  redflag manual | man -l -",
		Args:    cli.ExactArgs(),
		Hidden:  true,
		Run: func(cmd *cobra.Command, _ []string) {
			out, root := cmd.OutOrStdout(), cmd.Root()
			fmt.Fprintf(out, manualStart, root.Version, roff(root.Short), paragraphs(root.Long))
			describeCommands(out, root)
			fmt.Fprint(out, manualEnd)
		},
	}
}

const manualStart = `.TH REDFLAG 1 "" "redflag %s"
.ad l
.nh
.SH NAME
redflag \- %s
.SH SYNOPSIS
.B redflag
.I command
[flags]
.SH DESCRIPTION
%s
.SH COMMANDS
`

const manualEnd = `.SH FILES
.TP
/etc/redflag/agent.yaml, /etc/redflag/node.yaml
Configuration of the services. Commented examples are next to them.
.TP
/var/lib/redflag\-agent, /var/lib/redflag\-node
Their data directories.
.TP
~/.config/redflag
The credential and the signing keys of an operator.
.SH SEE ALSO
/usr/share/doc/redflag/README.md
`

// describeCommands writes a section for each command below parent.
func describeCommands(out io.Writer, parent *cobra.Command) {
	for _, c := range parent.Commands() {
		if c.Hidden || c.Name() == "help" {
			continue
		}
		fmt.Fprintf(out, ".SS %s\n%s\n", roff(parent.CommandPath()+" "+c.Use), paragraphs(cmp.Or(c.Long, c.Short)))
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Hidden {
				return
			}
			kind, usage := pflag.UnquoteUsage(f)
			// The defaults of --id and of paths in the configuration directory depend on the build machine.
			if f.Name != "id" && !strings.HasPrefix(f.DefValue, cli.ConfigDir()) && !noDefault.MatchString(f.DefValue) {
				usage += " (default " + f.DefValue + ")"
			}
			fmt.Fprintf(out, ".TP\n\\fB%s\\fR %s\n%s\n", roff("--"+f.Name), kind, roff(usage))
		})
		if c.Example != "" {
			fmt.Fprintf(out, ".PP\nExamples:\n%s\n", roff(c.Example))
		}
		describeCommands(out, c)
	}
}

var (
	noDefault = regexp.MustCompile(`^(|0|false|\[\]|0s)$`)
	escapes   = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "\n.", "\n\\&.", "…", `\&...`, "\t", "  ")
)

// roff escapes text for a man page. Indented lines stay on separate lines.
func roff(text string) string { return escapes.Replace("\n" + text)[1:] }

func paragraphs(text string) string {
	return strings.ReplaceAll(roff(strings.TrimSpace(text)), "\n\n", "\n.PP\n")
}
