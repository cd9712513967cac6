package keys

import (
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/publish"
	"redflag/trust/pki"
)

func newTokenCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "token",
		Short:   "Create the tokens with which new machines and nodes enrol",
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
	var keys, release string
	var quiet bool
	var how enrolment
	var ttl time.Duration
	var req api.CreateTokenRequest
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Create a token that agents or nodes enrol with; it is shown only once",
		Long: `Create a token that agents or nodes enrol with; it is shown only once.

The token goes to standard output. For agents, standard error has the command that enrols a
machine. For scripts, --json has it as "lines", each without a line break. With --out, the
command goes to a file, and the token is printed only if you add --quiet or --json.

A machine without the package fetches the binary from a node, and compares its SHA-256 with
that of this program. For other architectures, and on macOS and Windows, name the release's
archives with --release. Otherwise the command warns that it trusts the node.

The token contains the public key of the cluster's CA and, for agents, the hash of the
operator's root metadata. With these an agent or node verifies the cluster when it
enrols.

A machine gets the labels of its token, and cannot choose others, since selectors, settings
and pools depend on them. With --allow-label KEY it can choose the value of KEY itself
(redflag agent --label KEY=VALUE). --region and --id-prefix limit where, and under which
names, machines can enrol.

With --replaces ID, the token is for one machine that takes the place of another, or of itself
after a wipe. It gets that ID, its labels, its settings and its software. The old machine works
until the new one enrols, and is then revoked.`,
		Example: `  redflag token create --seats 100 --ttl 3d --label site=berlin
  redflag token create --seats 40 --region eu --id-prefix kiosk- --allow-label hardware
  redflag token create --replaces till-3 --allow-reboot --no-auto-updates --out till-3.sh
  redflag token create --kind node`,
		Args: cli.ExactArgs(),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, _ []string) error {
			shapesLine := len(how.flags()) > 0 || how.file != "" || release != ""
			if shapesLine && req.Kind != api.TokenAgent {
				return cli.Usagef("no token was created: --allow-reboot, --no-auto-updates, --out and --release apply only to agent tokens (--kind agent)")
			}
			if release != "" {
				var err error
				how.release, err = namedRelease(cmd, release)
				if err != nil {
					return err
				}
			}
			req.TTL = api.Duration(ttl)
			token, resp, err := publish.Token(api.WithCorrelation(cmd.Context(), ""), client, req, keys)
			if err != nil {
				return err
			}
			return printToken(cmd, token, resp, quiet, how)
		}),
	}
	f := cmd.Flags()
	f.StringVar((*string)(&req.Kind), "kind", string(api.TokenAgent), "what can enrol with the token: agent or node")
	f.IntVar(&req.Seats, "seats", 1, "number of uses: how many agents or nodes can enrol with the token")
	f.DurationVar(&ttl, "ttl", 24*time.Hour, "lifetime of the token")
	f.StringToStringVar(&req.Labels, "label", nil, "label for the agents that enrol, KEY=VALUE; may be repeated")
	f.StringSliceVar(&req.AllowLabels, "allow-label", nil, "label KEY whose value each machine may set for itself when it enrols; may be repeated")
	f.StringVar(&req.Region, "region", "", "the only region in which agents or nodes can enrol with the token (default any)")
	f.StringVar(&req.IDPrefix, "id-prefix", "", "enrol only agents or nodes whose ID starts with this text (default any)")
	f.StringVar(&req.Replaces, "replaces", "", "ID of the machine whose place the new one takes, with its labels, windows and data cap")
	f.StringVar(&keys, "keys", DefaultDir(), "directory of your signing keys; agents that enrol with the token will trust these keys")
	f.BoolVar(&how.allowReboot, "allow-reboot", false, "print enrolment commands that let RedFlag change the whole system and reboot the machine; kernel updates need this")
	f.BoolVar(&how.noAutoUpdates, "no-auto-updates", false, "print enrolment commands that let RedFlag patch the machine, and that switch off the operating system's automatic updates")
	f.StringVar(&release, "release", "", "directory with the Linux release archives of this RedFlag version, used to verify the binary that a machine downloads from a node; the value none skips that check (default: verify against this program)")
	f.StringVar(&how.file, "out", "", "save the enrolment command in this file, which only you can read, and do not print the token; to enrol a machine with it: ssh HOST sudo sh < FILE")
	f.BoolVar(&quiet, "quiet", false, "print only the token, without the enrolment commands on standard error; this keeps the token out of a script's error log")
	cli.AddJSONFlag(cmd)
	return cmd
}

// printToken prints a new token, and for agents the line that enrols them.
func printToken(cmd *cobra.Command, token string, resp api.CreateTokenResponse, quiet bool, how enrolment) error {
	if how.file != "" {
		if err := how.save(cmd, token, resp); err != nil {
			return fmt.Errorf("the token was created, but the enrolment command could not be saved: %w", err)
		}
	}
	if cli.WantsJSON(cmd) {
		out := map[string]any{"token": token, "id": resp.Token.ID, "expires_at": resp.Token.ExpiresAt}
		if lines, err := how.forScripts(cmd, token, resp.Contact); err == nil {
			out["lines"] = lines
		}
		return cli.PrintJSON(cmd.OutOrStdout(), out)
	}
	if how.file != "" && !quiet {
		return how.print(cmd, cmd.ErrOrStderr(), token, resp)
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), token)
	if err != nil || quiet || resp.Token.Kind != api.TokenAgent {
		return err
	}
	if err := how.print(cmd, cmd.ErrOrStderr(), token, resp); err != nil {
		cli.PrintWarning(cmd, "the token was created, but RedFlag cannot print the command that enrols machines: "+cli.Plain(err.Error()))
	}
	return nil
}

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
					[]string{"TOKEN", "KIND", "USES", "STATE", "EXPIRES", "LABELS"}, rows)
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
