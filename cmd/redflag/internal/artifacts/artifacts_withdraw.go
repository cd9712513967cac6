package artifacts

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
	"redflag/trust/signing"
)

// withdrawal is what artifacts withdraw prints as JSON.
type withdrawal struct {
	Artifact  string   `json:"artifact"`
	Withdrawn []string `json:"withdrawn"`
}

func newArtifactWithdrawCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "withdraw ARTIFACT VERSION...",
		Short: "Take back the signature of versions, so that nobody can install them again",
		Long: `Take back the signature of versions, so that nobody can install them again.

This cannot be undone, and the name of a version stays used. Its rollouts are aborted, its
assignments end, and the nodes delete its payload. An agent that has seen the withdrawal
refuses the version from any node, and does not roll back to a copy that it has kept.

Machines that have the version keep it: roll it back, or roll out a later one. Publish that
one first if it should come as a delta.

Withdrawing a patch set that is still assigned blocks its package versions in other sets, as
redflag rollout abort does.

The targets keys can withdraw every version, and the key of a delegated role its own. If
several people must sign, the change is staged for redflag keys sign.`,
		Example: `  redflag artifacts withdraw app 1.4.0
  redflag artifacts withdraw app 1.0.0 1.1.0 1.2.0 --keys ./dev`,
		Args: func(cmd *cobra.Command, args []string) error {
			return cli.ExactArgs("ARTIFACT", "VERSION")(cmd, args[:min(len(args), 2)])
		},
		RunE: func(cmd *cobra.Command, args []string) error { return withdraw(cmd, args[0], args[1:]) },
	}
	cmd.Flags().String("keys", keys.DefaultDir(), "directory of the signing keys")
	keys.AddPassphraseFlags(cmd)
	return cmd
}

func withdraw(cmd *cobra.Command, name string, versions []string) error {
	k, err := keys.Ceremony(cmd)
	if err != nil {
		return err
	}
	r, err := k.Withdraw(cmd.Context(), name, versions)
	if r.SetAside != "" {
		cli.Warn(cmd, "this withdrawal replaces another change that was waiting for signatures; that earlier change was moved to "+r.SetAside, "make that change again if it is still wanted")
	}
	switch {
	case err != nil:
		return err
	case !r.Sent:
		return fmt.Errorf("the withdrawal is prepared in %s, but not yet in effect: %w", r.Dir, signing.ErrIncomplete)
	case cli.WantsJSON(cmd):
		return cli.PrintJSON(cmd.OutOrStdout(), withdrawal{name, versions})
	}
	err = cli.Printf(cmd, "withdrew %s %s; machines that have already installed a withdrawn version keep it\n  next: to replace it on those machines, %s\n",
		name, strings.Join(versions, ", "), howToReplace(cmd.Context(), k.Client, name, versions))
	if name == api.PatchesArtifact {
		sayBlocked(cmd, versions)
	}
	return err
}

// howToReplace says how machines get rid of withdrawn versions.
func howToReplace(ctx context.Context, client *api.Client, name string, versions []string) string {
	const later = "roll out a later version"
	rollouts, _ := api.List[api.Rollout](ctx, client, "/v1/rollouts", nil, 0) // the nodes refuse a rollback that is not possible
	if slices.ContainsFunc(rollouts, func(r api.Rollout) bool {
		return r.NoRollback && r.Artifact == name && slices.Contains(versions, r.Version)
	}) {
		return later
	}
	return "run redflag rollout rollback ID, or " + later
}

// sayBlocked says what the withdrawal of patch sets has blocked.
func sayBlocked(cmd *cobra.Command, sets []string) {
	all := cli.Blocks(cmd)
	for _, set := range sets {
		blocks := slices.DeleteFunc(slices.Clone(all), func(b api.PatchBlock) bool { return b.Set != set })
		cli.PrintBlocks(cmd, blocks, cli.SomeVersions)
		if len(blocks) == 0 {
			cli.Warn(cmd, set+" is withdrawn, but its package versions are not blocked, so a later patch set can contain them again", "to keep a bad version out: redflag patches exclude PACKAGE=VERSION --to all --reason TEXT")
		}
	}
}
