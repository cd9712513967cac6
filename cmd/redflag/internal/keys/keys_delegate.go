package keys

import (
	"crypto"

	"github.com/spf13/cobra"

	"redflag/cmd/redflag/internal/cli"
	"redflag/consensus/state"
	"redflag/trust/signing"
)

func newKeysDelegate() *cobra.Command {
	var change signing.DelegationChange
	var files, names []string
	var limited bool
	cmd := &cobra.Command{
		Use:   "delegate ROLE",
		Short: "Delegate the signing of one product to other keys",
		Long: `Delegate the signing of one product to other keys.

The targets keys sign, offline, that ROLE may sign payloads that match --path, by
default ROLE/*. The holders of its keys then publish on their own, with redflag publish
--role ROLE. Agents and nodes reject all other paths from them. If the patterns of two
roles match a path, the role that was created first is responsible for it.

With --patch-sets-only the role can only choose among packages that machines verify with the
keys of their own repositories. Its sets can have checks of the kinds unit, tcp and services, and
its paths are patches/* by default. Give such a key to redflag patches run. While there is such
a role, targets last as long as the root, so that redflag keys renew is due only once a year.

Run the command again to add keys, change the threshold or replace the patterns. Remove
a key with redflag keys revoke, and the whole role with --remove.`,
		Example: `  redflag keys delegate app --public-key dev.pub
  redflag keys delegate app --public-key dev.pub --public-key build.pub --threshold 2
  redflag keys delegate tools --name tools --path 'tools/*' --path 'tools-*/*'
  redflag keys delegate patches --patch-sets-only --public-key timer.pub
  redflag keys delegate app --remove`,
		Args: cli.ExactArgs("ROLE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			change.Role = args[0]
			if cmd.Flags().Changed("patch-sets-only") {
				change.PatchSetsOnly = &limited
			}
			if change.Remove && (len(files)+len(names)+len(change.Paths) > 0 || change.Threshold != 0 || limited) {
				return cli.Usagef("--remove cannot be combined with --public-key, --name, --path, --threshold or --patch-sets-only")
			}
			if change.Threshold < 0 {
				return cli.Usagef("--threshold %d is not positive", change.Threshold)
			}
			return delegate(cmd, change, files, names)
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&files, "public-key", nil, "file with a public key, from redflag keys new; may be repeated")
	f.StringArrayVar(&names, "name", nil, "create a new key with this name on this computer, instead of using --public-key; may be repeated")
	f.StringArrayVar(&change.Paths, "path", nil, "payloads that the role may sign, as NAME/VERSION with the wildcards * and ?; may be repeated, and replaces the role's previous patterns")
	f.IntVar(&change.Threshold, "threshold", 0, "how many of the role's keys must sign; 0 keeps the current number, or means 1 for a new role")
	f.BoolVar(&limited, "patch-sets-only", false, "let the role sign nothing but patch sets; the limit stays until you pass --patch-sets-only=false")
	f.BoolVar(&change.Remove, "remove", false, "remove the role: agents reject everything that it has signed")
	addPlainKeysFlag(cmd)
	return cmd
}

// delegate makes a change that also grants the keys in files, and new keys with names.
func delegate(cmd *cobra.Command, change signing.DelegationChange, files, names []string) error {
	k, err := Ceremony(cmd)
	if err != nil {
		return err
	}
	change.Grant, err = delegatedKeys(cmd, files, names)
	if err != nil {
		return err
	}
	r, err := k.Delegate(cmd.Context(), change)
	if err != nil {
		return err
	}
	if err := printResult(cmd, r); err != nil {
		return err
	}
	if change.PatchSetsOnly == nil || !*change.PatchSetsOnly {
		return nil
	}
	return printNextRenewal(cmd, state.RoleRoot, k.Repo.Root()) // targets last as long, also those that are still staged
}

func delegatedKeys(cmd *cobra.Command, files, names []string) ([]crypto.PublicKey, error) {
	var keys []crypto.PublicKey
	for _, file := range files {
		key, err := readPublicKey(file)
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	for _, name := range names {
		WarnOnNodeHost(cmd)
		key, err := signing.NewKey(Dir(cmd), name, newKeyOptions(cmd))
		if err != nil {
			return nil, err
		}
		keys = append(keys, key.Public)
	}
	return keys, nil
}
