package keys

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/publish"
	"redflag/trust"
	"redflag/trust/signing"
)

// recoverable is the default for root keys: either of two can sign, and one is kept offline.
var recoverable = signing.Quorum{Keys: 2, Threshold: 1}

func newKeysInit() *cobra.Command {
	var plan signing.Plan
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Create the root and targets keys, and the cluster's root of trust",
		Long: `Create the root and targets keys, and the cluster's root of trust.

The keys stay in --keys, encrypted with a passphrase. Nodes receive signed metadata
only, so a stolen node cannot make an agent install anything that you have not signed.
By default there is a second root key, the recovery key, in KEYS/recovery. Keep that
directory offline: with it you can replace lost keys, and create an admin if none is left.

With several keys, move each file of KEYS/keys to the machine of the person who will
hold it, together with 1.root.json, root.json and targets.json. Keep backups: with
fewer keys than the threshold nothing can be published any more.

With --credential - the command reads the line that redflag node install-service has printed,
checks the node's ports, saves the credential in its default place, and ends with the line that
enrols machines. You can repeat it: it keeps the keys that you have.

The first node's credential gets a new key if it is in that default place. The node's own file
and its line then no longer work, so a thief of the node is no admin.`,
		Example: `  redflag keys init --credential -
  redflag keys init --root-keys 3 --root-threshold 2 --targets-keys 3 --targets-threshold 2`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error { return initKeys(cmd, plan) },
	}
	f := cmd.Flags()
	f.IntVar(&plan.Root.Keys, "root-keys", recoverable.Keys, "number of root keys to create")
	f.IntVar(&plan.Root.Threshold, "root-threshold", 1, "number of root keys that must sign")
	f.IntVar(&plan.Targets.Keys, "targets-keys", 1, "number of targets keys to create")
	f.IntVar(&plan.Targets.Threshold, "targets-threshold", 1, "number of targets keys that must sign a publication")
	addPlainKeysFlag(cmd)
	return cmd
}

func initKeys(cmd *cobra.Command, plan signing.Plan) error {
	credential, _ := cmd.Flags().GetString("credential")
	pasted := credential == "-"
	if pasted {
		if err := adoptCredential(cmd); err != nil {
			return err
		}
	}
	if err := createKeys(cmd, plan); err != nil {
		return err
	}
	if pasted {
		return inviteMachines(cmd)
	}
	return cli.Printf(cmd, "  next, to enrol machines: redflag token create\n")
}

func createKeys(cmd *cobra.Command, plan signing.Plan) error {
	client, err := cli.Connect(cmd)
	if err != nil {
		return err
	}
	WarnOnNodeHost(cmd)
	repo, err := publish.InitTrust(api.WithCorrelation(cmd.Context(), ""), client, Dir(cmd), plan, newKeyOptions(cmd))
	if err != nil {
		return err
	}
	keep := "each key of " + filepath.Join(Dir(cmd), "keys") + " on the machine of its holder, with a backup"
	if plan.Root == recoverable {
		keep = "a backup of " + Dir(cmd) + ", and the passphrase: you need both to publish"
	}
	mine, err := repo.Keys()
	if err != nil {
		return err
	}
	if plan.Root == recoverable && slices.ContainsFunc(mine, func(k signing.Key) bool { return k.Name == "root-2" }) {
		recovery, err := repo.SetAside("root-2")
		if err != nil {
			return err
		}
		keep += "\n  keep offline, and delete here: " + recovery + ", the recovery key, which you need if you lose your signing keys or admin credential"
	}
	if err := takeFirstKey(cmd, client); err != nil {
		if _, missing := os.Stat(cli.DefaultCredential() + ".new"); missing == nil { // the old key may no longer work
			return fmt.Errorf("the signing keys are in %s, but replacing your initial admin credential with a new one did not finish: %w", Dir(cmd), err)
		}
		cli.Warn(cmd, "the signing keys are ready, but your initial admin credential could not be replaced. Anyone who can read the copy on the first node still has admin access. Cause: "+cli.Plain(err), "to invalidate that copy, run on this computer: redflag operator renew")
	}
	return cli.Printf(cmd, "the signing keys are in %s; the cluster now trusts these keys, and their fingerprint is the root hash %s\n  keep: %s\n",
		Dir(cmd), trust.RootHash(repo.First()), keep)
}

// inviteMachines prints the line that enrols the first machines.
func inviteMachines(cmd *cobra.Command) error {
	client, err := cli.Connect(cmd) // with the new key
	if err != nil {
		return err
	}
	req := api.CreateTokenRequest{Kind: api.TokenAgent, Seats: 100, TTL: api.Duration(24 * time.Hour)}
	token, resp, err := publish.Token(api.WithCorrelation(cmd.Context(), ""), client, req, Dir(cmd))
	if err != nil {
		return err
	}
	how := enrolment{allowReboot: true, noAutoUpdates: true, file: defaultLineFile()}
	if err := printToken(cmd, token, resp, false, how); err != nil {
		return err
	}
	return cli.Printf(cmd, "  next, when the machines have enrolled: redflag patches setup\n")
}
