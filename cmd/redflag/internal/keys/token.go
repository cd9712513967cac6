package keys

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/publish"
	"redflag/trust/enrol"
	"redflag/trust/pki"
)

func newTokenCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "token",
		GroupID: "trust",
		Short:   "Create, list and revoke registration tokens",
		Example: "  redflag token create --seats 100 --label site=berlin",
	}
	cli.AddClientFlags(cmd)
	cmd.AddCommand(newTokenCreate(), newTokenList(), &cobra.Command{
		Use:     "revoke ID",
		Short:   "Revoke a token; agents and nodes that enrolled with it stay enrolled",
		Example: "  redflag token revoke t-9F3K",
		Args:    cli.ExactArgs("ID"),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, args []string) error {
			if token, err := pki.ParseRegistrationToken(args[0]); err == nil {
				args[0] = token.ID // the secret must not get into a URL, which is logged
			}
			if err := client.Do(cmd.Context(), http.MethodDelete, "/v1/tokens/"+url.PathEscape(args[0]), nil, nil); err != nil {
				return err
			}
			return cli.Printf(cmd, "token %s is revoked\n", args[0])
		}),
	})
	return cmd
}

func newTokenCreate() *cobra.Command {
	var keys string
	var quiet, allowReboot bool
	var ttl time.Duration
	var req api.CreateTokenRequest
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Create a token that agents or nodes enrol with; it is shown only once",
		Long: `Create a token that agents or nodes enrol with; it is shown only once.

The token goes to standard output. For agents, standard error has two commands that enrol a
machine: one for machines with the package, and one that fetches the binary from a node.
For scripts, --json has both as "lines" that any shell runs, also one without <<<.

The token contains the public key of the cluster's CA and, for agents, the hash of the
operator's root metadata. With these an agent or node verifies the cluster when it
enrols.

A machine gets the labels of its token, and cannot choose others, since selectors, settings
and pools depend on them. With --allow-label KEY it can choose the value of KEY itself
(redflag agent --label KEY=VALUE). --region and --id-prefix limit where, and under which
names, machines can enrol.`,
		Example: `  redflag token create --seats 100 --ttl 3d --label site=berlin
  redflag token create --seats 40 --region eu --id-prefix kiosk- --allow-label hardware
  redflag token create --kind node`,
		Args: cli.ExactArgs(),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, _ []string) error {
			if allowReboot && req.Kind != api.TokenAgent {
				return cli.Usagef("--allow-reboot is for the tokens of agents")
			}
			req.TTL = api.Duration(ttl)
			token, resp, err := publish.Token(api.WithCorrelation(cmd.Context(), ""), client, req, keys)
			if err != nil {
				return err
			}
			return printToken(cmd, token, resp, quiet, allowReboot)
		}),
	}
	f := cmd.Flags()
	f.StringVar((*string)(&req.Kind), "kind", string(api.TokenAgent), "kind of member that can enrol: agent or node")
	f.IntVar(&req.Seats, "seats", 1, "number of agents or nodes that can enrol")
	f.DurationVar(&ttl, "ttl", 24*time.Hour, "lifetime of the token")
	f.StringToStringVar(&req.Labels, "label", nil, "label for the agents that enrol, KEY=VALUE; may be repeated")
	f.StringSliceVar(&req.AllowLabels, "allow-label", nil, "key of a label whose value the machine can choose; may be repeated")
	f.StringVar(&req.Region, "region", "", "the only region in which members can enrol (default any)")
	f.StringVar(&req.IDPrefix, "id-prefix", "", "text with which their ids must start (default any)")
	f.StringVar(&keys, "keys", DefaultDir(), "directory of the signing keys whose root the agents will trust")
	f.BoolVar(&allowReboot, "allow-reboot", false, "print lines that let RedFlag change the whole system and restart it, as patch sets with a kernel need")
	f.BoolVar(&quiet, "quiet", false, "print only the token, without the lines that contain it: for scripts whose errors are logged")
	cli.AddJSONFlag(cmd)
	return cmd
}

// printToken prints a new token. It builds the enrolment lines itself, so that no text from a
// node is pasted into a root shell.
func printToken(cmd *cobra.Command, token string, resp api.CreateTokenResponse, quiet, allowReboot bool) error {
	var flags []string
	more := "--system to allow patches and scripts, --allow-reboot to allow restarts too,\nor "
	if allowReboot {
		flags, more = []string{"--system", "--allow-reboot"}, ""
	}
	if cli.WantsJSON(cmd) {
		out := map[string]any{"token": token, "id": resp.Token.ID, "expires_at": resp.Token.ExpiresAt}
		if lines, err := enrol.Lines(token, resp.Contact); err == nil {
			for _, flag := range flags {
				lines.Package, lines.Curl = lines.Package+" "+flag, lines.Curl+" "+flag
			}
			out["lines"] = lines
		}
		return cli.PrintJSON(cmd.OutOrStdout(), out)
	}
	lines, noLines := enrol.Paste(token, resp.Contact, flags...)
	_, err := fmt.Fprintln(cmd.OutOrStdout(), token)
	switch out := cmd.ErrOrStderr(); {
	case quiet || resp.Token.Kind != api.TokenAgent:
	case noLines != nil:
		fmt.Fprintln(out, "warning: there is no enrolment line:", cli.Plain(noLines.Error()))
	default:
		fmt.Fprintf(out, enrolmentHelp, resp.Contact.Region, lines.Package, lines.Curl, more, resp.Token.Seats, cli.Stamp(resp.Token.ExpiresAt))
		if addr, err := netip.ParseAddrPort(resp.Contact.Nodes[0]); err == nil && addr.Addr().IsLoopback() {
			fmt.Fprintf(out, "Other machines cannot reach %s: for them, start the node with --mesh-listen.\n", addr)
		}
	}
	return err
}

// enrolmentHelp does not indent the commands: a shell would not find the end of the here-document.
const enrolmentHelp = `
To enrol a machine in region %s, paste one of these commands as root, or after sudo, ssh HOST or chroot DIR.
If it has the package:

%s

If it has only curl, or an older package, or no bash:

%s

To the first line, append %s--id NAME for a name other than the host name.
Seats: %d. Valid until %s.
`

func newTokenList() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List tokens",
		Example: "  redflag token list --json",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.ShowPages(cmd, "/v1/tokens", nil, func(tokens []api.Token) error {
				var rows [][]string
				for _, t := range tokens {
					rows = append(rows, []string{t.ID, string(t.Kind), fmt.Sprintf("%d of %d", t.Used, t.Seats), tokenState(t), cli.Stamp(t.ExpiresAt), cli.OrDash(cli.LabelText(t.Labels))})
				}
				return cli.PrintTable(cmd.OutOrStdout(), "No tokens. Create one with: redflag token create",
					[]string{"TOKEN", "KIND", "SEATS", "STATE", "EXPIRES", "LABELS"}, rows)
			})
		},
	}
	cli.AddJSONFlag(cmd)
	return cli.WithLimit(cmd)
}

func tokenState(t api.Token) string {
	switch {
	case t.Revoked:
		return "revoked"
	case time.Now().After(t.ExpiresAt):
		return "expired"
	case t.Used >= t.Seats:
		return "used up"
	}
	return "valid"
}
