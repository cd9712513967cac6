package fleet

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newAgentsLabel() *cobra.Command {
	return &cobra.Command{
		Use:   "label ID KEY=VALUE… KEY-…",
		Short: "Change the labels of an agent (admins only)",
		Long: `Change the labels of an agent: KEY=VALUE sets a label, KEY- removes it.

Selectors, settings layers and assigned versions use the new labels at once. The
agent keeps the commands that it has.

Constraints that are signed with a payload (redflag publish --label, --hardware)
use the machine's own labels instead, the ones it enrolled with: otherwise a stolen
node could redirect a payload to other machines. Change those on the machine, with
redflag agent label. redflag agents show prints both sets if they differ.`,
		Example: "  redflag agents label kiosk-17 role=till floor-",
		Args:    cli.AtLeastOneArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			set, remove, err := LabelChange(cmd, args[1:])
			if err != nil {
				return err
			}
			req := api.LabelRequest{Set: set, Remove: remove}
			return cli.Send(cmd, http.MethodPatch, "/v1/agents/"+url.PathEscape(args[0])+"/labels", req, func(changed api.Agent) error {
				return cli.Printf(cmd, "agent %s: %s\n", changed.ID, cli.OrDash(cli.LabelText(changed.Labels)))
			})
		},
	}
}

// LabelChange parses the arguments KEY=VALUE and KEY-.
func LabelChange(cmd *cobra.Command, args []string) (set map[string]string, remove []string, err error) {
	set = map[string]string{}
	for _, arg := range args {
		k, v, sets := strings.Cut(arg, "=")
		name, removes := strings.CutSuffix(arg, "-")
		switch {
		case sets:
			set[k] = v
		case removes:
			remove = append(remove, name)
		default:
			return nil, nil, cli.Usagef("invalid label %q: use KEY=VALUE or KEY- (the first sets a label, the second removes it)\n  next: %s --help", arg, cmd.CommandPath())
		}
	}
	return set, remove, nil
}
