package keys

import (
	"context"
	"crypto"

	"github.com/spf13/cobra"

	"redflag/cmd/redflag/internal/cli"
	"redflag/publish/ceremony"
	"redflag/trust"
	"redflag/trust/signing"
)

func newKeysAdd() *cobra.Command {
	var file, name string
	var threshold int
	cmd := &cobra.Command{
		Use:   "add ROLE",
		Short: "Add a key to the role root or targets",
		Example: `  redflag keys add targets --public-key alice.pub
  redflag keys add root --name root-3 --threshold 2`,
		Args: cli.ExactArgs("ROLE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeKeys(cmd, func(ctx context.Context, k *ceremony.Keys) (ceremony.Result, error) {
				public, err := addedKey(cmd, file, name)
				if err != nil {
					return ceremony.Result{}, err
				}
				return k.Add(ctx, args[0], public, threshold)
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&file, "public-key", "", "file with the public key, from redflag keys new")
	f.StringVar(&name, "name", "", "create a new key with this name on this computer, instead of using --public-key")
	f.IntVar(&threshold, "threshold", 0, "how many of the role's keys must sign from now on; 0 keeps the current number")
	addPlainKeysFlag(cmd)
	return cmd
}

func addedKey(cmd *cobra.Command, file, name string) (crypto.PublicKey, error) {
	switch {
	case (file == "") == (name == ""):
		return nil, cli.Usagef("pass either --public-key for an existing key, or --name to create one")
	case name != "":
		WarnOnNodeHost(cmd)
		key, err := signing.NewKey(Dir(cmd), name, newKeyOptions(cmd))
		return key.Public, err
	}
	return readPublicKey(file)
}

func newKeysRotate() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rotate ROLE",
		Short: "Replace this machine's key of a role, or the nodes' online key",
		Long: `Replace this machine's key of a role, or the nodes' online key.

For a delegated role this machine needs a targets key too. If other people hold those,
run redflag keys new; they run keys delegate ROLE --public-key; then run keys renew ROLE
with the new key, and they run keys revoke for the old one.

The nodes sign snapshot and timestamp with the online key. Rotate it after a node was
stolen: agents then also accept lower version numbers again, in case the thief has
raised them.`,
		Example: `  redflag keys rotate targets
  redflag keys rotate app
  redflag keys rotate online`,
		Args: cli.ExactArgs("ROLE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch role := args[0]; {
			case role == "root" || role == trust.RoleTargets || role == ceremony.RoleOnline:
			case trust.CheckRole(role) != nil:
				return cli.Usagef("unknown role %q\n  next: say which key to replace: \"root\", \"targets\", \"online\", or the name of a delegated role from redflag keys status", role)
			}
			if args[0] != ceremony.RoleOnline {
				WarnOnNodeHost(cmd)
			}
			return changeKeys(cmd, func(ctx context.Context, k *ceremony.Keys) (ceremony.Result, error) { return k.Rotate(ctx, args[0]) })
		},
	}
	addPlainKeysFlag(cmd)
	return cmd
}

// Ceremony opens the keys of this machine, and updates their metadata from the cluster.
func Ceremony(cmd *cobra.Command) (*ceremony.Keys, error) {
	repo, client, err := openAndConnect(cmd, Options(cmd))
	if err != nil {
		return nil, err
	}
	k := &ceremony.Keys{Client: client, Repo: repo, Dir: Dir(cmd), New: newKeyOptions(cmd)}
	return k, k.Sync(cmd.Context())
}

// changeKeys changes the keys of this machine, and prints the result.
func changeKeys(cmd *cobra.Command, change func(context.Context, *ceremony.Keys) (ceremony.Result, error)) error {
	k, err := Ceremony(cmd)
	if err != nil {
		return err
	}
	r, err := change(cmd.Context(), k)
	if err != nil {
		return err
	}
	return printResult(cmd, r)
}
