package keys

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newOperatorCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "operator",
		Short: "Give people and programs access, or revoke it",
		Long: `Create, list and revoke operators and their keys.

A person has a credential file with a key, which signs each request. Every node verifies
the signature, so that no node can make a change by itself. A program that cannot sign,
such as Prometheus or curl, has an API token instead, and cannot be an admin.

A viewer can read. An operator can also publish, and create and control rollouts. An admin
can also change settings, enrolment tokens, trust and operators. A scope limits what a viewer
reads, and the agents that an operator acts on. An admin with a scope enrols, labels, revokes and
configures only its agents. The credential that the first node wrote belongs
to the admin "founder"; revoke it once there is another admin. People can also sign in with
their company's account: see redflag provider, which sets up single sign-on (SSO).`,
		Example: "  redflag operator create alice --role operator --scope region:eu-west --out alice.json",
	}
	cli.AddClientFlags(cmd)
	list := &cobra.Command{
		Use: "list", Short: "List operators", Example: "  redflag operator list --json", Args: cli.ExactArgs(), RunE: operatorList,
	}
	self := &cobra.Command{
		Use: "whoami", Short: "Show the operator that the credential belongs to", Example: "  redflag operator whoami", Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var op api.Whoami
			if err := cli.Do(cmd, http.MethodGet, "/v1/operators/self", nil, &op); err != nil {
				return err
			}
			return cli.PrintJSON(cmd.OutOrStdout(), op)
		},
	}
	cli.AddJSONFlag(cli.WithLimit(list))
	upgrade := &cobra.Command{
		Use: "upgrade", Short: "Replace the API token in a credential file of an earlier version by a key",
		Long: `Replace the API token in a credential file of an earlier version by a key.

Run this once for each credential file, after all nodes have been upgraded. As soon as each
operator who can make changes has a key, the cluster accepts only signed changes.`,
		Example: "  redflag operator upgrade --credential operator.json", Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			path, _ := cmd.Flags().GetString("credential")
			return cli.UpgradeCredential(cmd, path)
		},
	}
	cmd.AddCommand(newOperatorCreate(), newOperatorJoin(), newOperatorAdd(), newOperatorRenew(), newOperatorRecover(), list, self, upgrade, newOperatorRevoke())
	return cmd
}

const scopeOnlyHelp = "for the role operator: also limit what it can read to the agents in its scope"

func newOperatorCreate() *cobra.Command {
	var role, out string
	var scope []string
	var ttl time.Duration
	var scopeOnly bool
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create an operator with a credential file, or with an API token",
		Long: `Create an operator with a credential file, or with an API token.

--out writes a credential file for a person. Without it the command prints an API token for
a program. The key is created by this command; the cluster only gets its public half.
A colleague who is to approve updates needs signing keys too: see redflag operator join.`,
		Example: `  redflag operator create alice --role operator --scope region:eu-west --ttl 30d --out alice.json
  redflag operator create prometheus --ttl 1y`,
		Args: cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := api.CreateOperatorRequest{ID: args[0], Role: api.OperatorRole(role), TTL: api.Duration(ttl), Token: out == "", ScopeOnly: scopeOnly}
			if len(scope) > 0 {
				s, err := api.ParseSelector(strings.Join(scope, ","))
				if err != nil {
					return err
				}
				req.Scope = &s
			}
			client, err := cli.Connect(cmd)
			if err != nil {
				return err
			}
			self, err := cli.Whoami(cmd, client)
			if err != nil {
				return err
			}
			return createOperator(cmd, client, self.ClusterID, req, out)
		},
	}
	f := cmd.Flags()
	f.StringVar(&role, "role", string(api.OperatorViewer), "viewer, operator or admin")
	f.StringSliceVar(&scope, "scope", nil, "agents that a viewer can see, or that an operator or admin can manage (default: all): "+cli.TermsHelp)
	f.BoolVar(&scopeOnly, "scope-only", false, scopeOnlyHelp)
	f.DurationVar(&ttl, "ttl", 90*24*time.Hour, "lifetime of the key or token")
	f.StringVar(&out, "out", "", "write a credential file with a key instead of printing an API token")
	cli.AddJSONFlag(cmd)
	return cmd
}

// createOperator creates a key for an operator. It writes the key to the credential file out,
// or prints it as an API token if out is "".
func createOperator(cmd *cobra.Command, client *api.Client, cluster string, req api.CreateOperatorRequest, out string) error {
	made, key, err := registerKey(cmd, client, cluster, req, out)
	if err != nil {
		return err
	}
	if made.Role == api.OperatorRuns && made.Scope != nil && !made.ScopeOnly {
		fmt.Fprintf(cmd.ErrOrStderr(), "note: the operator %s can change only the agents that match %s, but can see all agents. To hide the other agents from this operator, run redflag operator renew %[1]s with --scope-only\n", made.ID, made.Scope)
	}
	switch {
	case out != "":
		return cli.Printf(cmd, "wrote the credential of %s to %s%s\n", made.ID, out, validity(&made))
	case cli.WantsJSON(cmd):
		return cli.PrintJSON(cmd.OutOrStdout(), map[string]any{"operator": made, "token": key.APIToken()})
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "the token is valid until %s; after that, programs that use it need a new one (--ttl changes the lifetime)\n", cli.Stamp(made.ExpiresAt))
	_, err = fmt.Fprintln(cmd.OutOrStdout(), key.APIToken())
	return err
}

// registerKey creates a key, writes it to the credential file out unless that is "", and sends its public half.
func registerKey(cmd *cobra.Command, client *api.Client, cluster string, req api.CreateOperatorRequest, out string) (made api.Operator, key api.OperatorKey, err error) {
	key = api.NewOperatorKey(cluster, req.ID)
	req.PublicKey = key.Public()
	if out != "" { // first, because a key that cannot be written would be lost
		if err := writeNewCredential(cmd, out, key); err != nil {
			return made, key, err
		}
	}
	err = client.Do(api.WithCorrelation(cmd.Context(), ""), http.MethodPost, "/v1/operators", req, &made)
	switch {
	case out == "" || err == nil:
	case api.CodeOf(err) == api.CodeIndeterminate:
		err = api.Errorf(api.CodeIndeterminate, "the new credential is saved in %s, but it may not work, because the cluster has not confirmed it: %v", out, err).
			WithHint("test it with redflag operator whoami --credential %s and, if the cluster refuses the credential, delete the file", out)
	default:
		_ = os.Remove(out)
	}
	return made, key, err
}

func validity(op *api.Operator) string {
	if op.ExpiresAt.IsZero() {
		return ""
	}
	return "; it is valid until " + cli.Stamp(op.ExpiresAt)
}

// writeNewCredential writes a credential file for a new operator, with the servers and
// authorities of the caller's file.
func writeNewCredential(cmd *cobra.Command, out string, key api.OperatorKey) error {
	cred, err := cli.Sharable(cmd)
	if err != nil {
		return err
	}
	cred.Key = &key
	return cli.CreateCredential(out, cred)
}

func operatorList(cmd *cobra.Command, _ []string) error {
	return cli.ShowList(cmd, "/v1/operators", func(ops []api.Operator) error { return printOperators(cmd.OutOrStdout(), ops) })
}

func printOperators(out io.Writer, ops []api.Operator) error {
	var rows [][]string
	for _, o := range ops {
		state := "valid"
		switch {
		case !o.RevokedAt.IsZero():
			state = "revoked"
		case o.Provider != "":
			state = "signs in at " + o.Provider
		case !o.Live(time.Now()):
			state = "expired"
		}
		scope := "all"
		if o.Scope != nil {
			scope = o.Scope.String()
		}
		if o.Scope != nil && o.Sight() == nil {
			scope += " (reads all)"
		}
		rows = append(rows, []string{o.ID, string(o.Role), state, scope, cli.Stamp(o.ExpiresAt), cli.OrDash(o.CreatedBy), cli.OrDash(nameAndAddress(&o))})
	}
	return cli.PrintTable(out, "There are no operators.",
		[]string{"OPERATOR", "ROLE", "STATE", "SCOPE", "EXPIRES", "CREATED BY", "PERSON"}, rows)
}

// nameAndAddress returns what the provider calls a person, or "" for other operators.
func nameAndAddress(o *api.Operator) string {
	if o.Email == "" || o.Email == o.Name {
		return o.Name
	}
	return strings.TrimSpace(o.Name + " <" + o.Email + ">")
}
