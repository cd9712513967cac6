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
)

func newOperatorRenew() *cobra.Command {
	var out string
	var ttl time.Duration
	cmd := &cobra.Command{
		Use:   "renew [NAME]",
		Short: "Replace the key or API token of an operator by a new one (admins only)",
		Long: `Replace the key or API token of an operator by a new one.

The old one becomes invalid at once. Role and scope stay, and so does the lifetime, unless
--ttl changes it. Without NAME the command renews the caller's own key, in the credential
file: replace all copies of it. Only admins can renew keys, so that an operator's access
ends at the time that an admin chose.`,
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
			if self.Role != api.OperatorAdmin {
				return api.Errorf(api.CodeDenied, "%s is not an admin", self.ID).WithHint("ask an admin for: redflag operator renew %s --out FILE", name)
			}
			req, err := renewalOf(cmd, client, name)
			if err != nil {
				return err
			}
			if ttl != 0 {
				req.TTL = api.Duration(ttl)
			}
			if name != self.ID || out != "" {
				if req.Token == (out != "") {
					return cli.Usagef("pass --out for the key of a person, and not for the API token of a program")
				}
				return createOperator(cmd, client, self.ClusterID, req, out)
			}
			path, _ := cmd.Flags().GetString("credential")
			if err := createOperator(cmd, client, self.ClusterID, req, path+".new"); err != nil {
				return err
			}
			cmd.PostRun = nil // the client has the old key
			if err := os.Rename(path+".new", path); err != nil {
				return fmt.Errorf("replace credential: %w", err)
			}
			return cli.Printf(cmd, "moved it to %s; replace all copies of that file\n", path)
		}),
	}
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "lifetime of the new key or token (default: that of the old one)")
	cmd.Flags().StringVar(&out, "out", "", "credential file for the new key")
	cli.AddJSONFlag(cmd)
	return cmd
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
	case ops[i].ExpiresAt.IsZero():
		return req, api.Errorf(api.CodeConflict, "the key of %s does not expire", name).
			WithHint("create an admin with another name, and revoke %s: redflag operator create NAME --role admin --out FILE", name)
	}
	op := ops[i]
	// The two times are of different clocks.
	ttl := op.ExpiresAt.Sub(op.CreatedAt).Round(time.Minute)
	return api.CreateOperatorRequest{
		ID: op.ID, Role: op.Role, Scope: op.Scope, Token: op.Token, Renew: true,
		TTL: api.Duration(min(max(ttl, time.Minute), api.MaxOperatorLife)),
	}, nil
}
