package keys

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/consensus/state"
)

func newOperatorRenew() *cobra.Command {
	var out string
	var ttl time.Duration
	var scopeOnly bool
	cmd := &cobra.Command{
		Use:   "renew [NAME]",
		Short: "Replace the key or API token of an operator by a new one (admins only)",
		Long: `Replace the key or API token of an operator by a new one.

The old one becomes invalid at once. Role and scope stay, and so does the lifetime, unless
--ttl changes it. Without NAME the command renews the caller's own key, in the credential
file: replace all copies of it. Only admins can renew keys, so that an operator's access
ends at the time that an admin chose.

To extend the credentials that last a year without replacing them, use redflag keys renew.`,
		Example: `  redflag operator renew
  redflag operator renew alice --out alice.json
  redflag operator renew prometheus`,
		Args: cli.AtMostOneArg,
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, args []string) error {
			self, err := cli.Whoami(cmd, client)
			if err != nil {
				return err
			}
			name := self.ID
			if len(args) > 0 {
				name = args[0]
			}
			if self.Role != api.OperatorAdmin || self.Scope != nil {
				return api.Errorf(api.CodeDenied, "the credential was not renewed: you are signed in as \"%s\", who is not an admin of the whole cluster", self.ID).WithHint("ask an admin to run: redflag operator renew %s --out FILE", name)
			}
			if self.Provider != "" && name == self.ID {
				return api.Errorf(api.CodeConflict, "a single sign-on session cannot be renewed").WithHint("sign in again: redflag login")
			}
			req, err := renewalOf(cmd, client, name)
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("scope-only") {
				req.ScopeOnly = scopeOnly
			}
			if ttl != 0 && name == api.Founder {
				return cli.Usagef("nothing was renewed: the credential of \"%s\" does not expire, so --ttl does not apply\n  next: repeat the command without --ttl", name)
			} else if ttl != 0 {
				req.TTL = api.Duration(ttl)
			}
			if name != self.ID || out != "" {
				if req.Token && out != "" {
					return cli.Usagef("nothing was renewed: \"%s\" has an API token, which is printed instead of written to a file\n  next: repeat the command without --out", name)
				}
				if !req.Token && out == "" {
					return cli.Usagef("nothing was renewed: \"%s\" gets a new credential file, which needs a name\n  next: repeat the command with --out FILE", name)
				}
				return createOperator(cmd, client, self.ClusterID, req, out)
			}
			path, _ := cmd.Flags().GetString("credential")
			made, err := renewOwn(cmd, client, self.ClusterID, req)
			if err != nil {
				return err
			}
			return cli.Printf(cmd, "wrote the credential of %s to %s%s; the old credential no longer works, so replace all copies of that file with the new one\n", made.ID, path, validity(&made))
		}),
	}
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "lifetime of the new key or token (default: that of the old one)")
	cmd.Flags().BoolVar(&scopeOnly, "scope-only", false, scopeOnlyHelp+" (default: as before)")
	cmd.Flags().StringVar(&out, "out", "", "credential file for the new key")
	cli.AddJSONFlag(cmd)
	return cmd
}

// renewOwn replaces the caller's key, also in the credential file. The client keeps the old one.
func renewOwn(cmd *cobra.Command, client *api.Client, cluster string, req api.CreateOperatorRequest) (api.Operator, error) {
	path, _ := cmd.Flags().GetString("credential")
	made, _, err := registerKey(cmd, client, cluster, req, path+".new")
	if err != nil {
		return made, err
	}
	cmd.PostRun = nil // it would use the client
	if err := os.Rename(path+".new", path); err != nil {
		return made, fmt.Errorf("your credential was renewed, but the credential file could not be replaced: %[2]w\n  next: the old credential no longer works, so put the new one in place: move %[1]s.new to %[1]s", path, err)
	}
	return made, nil
}

// takeFirstKey replaces the key that the first node has created, if the caller has copied its credential to the
// usual place on their computer. Scripts that use the node's own file, or further copies, name that with --credential.
func takeFirstKey(cmd *cobra.Command, client *api.Client) error {
	path, _ := cmd.Flags().GetString("credential")
	if info, err := os.Lstat(path); path != cli.DefaultCredential() || err != nil || !info.Mode().IsRegular() {
		return nil //nolint:nilerr // it is not a copy
	}
	self, err := cli.Whoami(cmd, client)
	if err != nil || !state.HasFirstKey(&self.Operator) {
		return err
	}
	req, err := renewalOf(cmd, client, self.ID)
	if err == nil {
		_, err = renewOwn(cmd, client, self.ClusterID, req)
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(cmd.ErrOrStderr(), "your admin credential is in %s; it replaces the initial credential, so the copy on the server no longer works\n", path)
	return err
}

// renewalOf returns the request for a new key that has the role, scope and lifetime of an
// operator's present one.
func renewalOf(cmd *cobra.Command, client *api.Client, name string) (req api.CreateOperatorRequest, err error) {
	var ops []api.Operator
	if err := client.Do(cmd.Context(), http.MethodGet, "/v1/operators", nil, &ops); err != nil {
		return req, err
	}
	i := slices.IndexFunc(ops, func(o api.Operator) bool { return o.ID == name })
	switch {
	case i < 0:
		return req, api.Errorf(api.CodeNotFound, "there is no operator %q", name).WithHint("list them: redflag operator list")
	case ops[i].Provider != "":
		return req, api.Errorf(api.CodeConflict, "%s has no credential to renew, because this person signs in through the identity provider %s", name, ops[i].Provider).WithHint("ask %s to sign in again with: redflag login", name)
	case ops[i].ExpiresAt.IsZero() && name != api.Founder:
		return req, api.Errorf(api.CodeConflict, "the credential of \"%s\" does not expire, so it cannot be renewed", name).
			WithHint("to replace the credential, create a new operator with redflag operator create NAME --role %s --out FILE, then run redflag operator revoke %s", ops[i].Role, name)
	}
	op := ops[i]
	// The two times are of different clocks.
	ttl := op.ExpiresAt.Sub(op.CreatedAt).Round(time.Minute)
	return api.CreateOperatorRequest{
		ID: op.ID, Role: op.Role, Scope: op.Scope, ScopeOnly: op.ScopeOnly, Token: op.Token, Renew: true,
		TTL: api.Duration(min(max(ttl, time.Minute), api.MaxOperatorLife)),
	}, nil
}
