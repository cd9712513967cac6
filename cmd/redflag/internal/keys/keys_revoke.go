package keys

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/publish/ceremony"
	"redflag/trust"
	"redflag/trust/signing"
)

func newKeysRevoke() *cobra.Command {
	var threshold int
	var role string
	cmd := &cobra.Command{
		Use:   "revoke KEY|NAME",
		Short: "Remove a lost or stolen key, or the keys of a person, from every role",
		Long: `Remove a lost or stolen key, or the keys of a person, from every role.

redflag keys status shows the ID of each key. It also shows the NAME of its holder, for
colleagues from redflag operator add and for the admins who have added them.

Agents reject its signatures as soon as the cluster has the change. The targets role is
signed again with the remaining keys. Payloads that only this key signed for a delegated
role become invalid: publish them again with another key of that role.`,
		Example: "  redflag keys revoke 3f1a…\n  redflag keys revoke bob",
		Args:    cli.ExactArgs("KEY"),
		RunE: func(cmd *cobra.Command, args []string) error {
			k, err := Ceremony(cmd)
			if err != nil {
				return err
			}
			held := k.HeldBy(args[0])
			r, err := k.Revoke(cmd.Context(), args[0], role, threshold)
			if err != nil {
				return err
			}
			if len(held) == 0 || !r.Sent {
				return printResult(cmd, r)
			}
			warnOfResult(cmd, r)
			return printRevokedHolder(cmd, k, args[0], len(held))
		},
	}
	cmd.Flags().IntVar(&threshold, "threshold", 0, "how many keys of the role in --role must sign from now on; 0 keeps the current number")
	cmd.Flags().StringVar(&role, "role", "targets", "role that --threshold applies to")
	return cmd
}

// printRevokedHolder also lists the keys without a recorded holder, because the same person may have some of them.
func printRevokedHolder(cmd *cobra.Command, k *ceremony.Keys, name string, revoked int) error {
	out := cmd.OutOrStdout()
	fmt.Fprintf(out, "revoked %s of %s\n", cli.Counted(revoked, "signing key"), name)
	roles, err := trust.Roles(k.Repo.Root(), k.Repo.Targets())
	if err != nil {
		return err
	}
	holders := k.Repo.Holders()
	heading := "these keys have no recorded holder, and stay valid (the recovery key and the timer's key are among them):\n"
	for _, role := range roles {
		for _, id := range role.Keys {
			isOnline := role.Role == "snapshot" || role.Role == "timestamp"
			if holders[id] == "" && !isOnline {
				fmt.Fprintf(out, "%s  %s %s\n", heading, role.Role, id)
				heading = ""
			}
		}
	}
	var operators []api.Operator
	_ = k.Client.Do(cmd.Context(), http.MethodGet, "/v1/operators", nil, &operators) // the advice does no harm
	for _, op := range operators {
		if op.ID == name && !op.RevokedAt.IsZero() {
			return nil
		}
	}
	return cli.Printf(cmd, "  next, to end the credential too: redflag operator revoke %s\n", name)
}

// adviseOnKeysOf says that the signing keys of a revoked operator stay valid, if this computer knows of any.
func adviseOnKeysOf(cmd *cobra.Command, name string) {
	dir := cli.Configured("", "keys")
	if dir == "" {
		dir = DefaultDir()
	}
	repo, err := signing.Open(dir, signing.Options{})
	if err != nil {
		return
	}
	if held := (&ceremony.Keys{Repo: repo}).HeldBy(name); len(held) > 0 {
		cli.Warn(cmd, name+" still holds signing keys, and can create a new admin with a root key", "redflag keys revoke "+name)
	}
}
