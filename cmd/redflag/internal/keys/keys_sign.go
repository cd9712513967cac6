package keys

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/publish/ceremony"
	"redflag/trust/signing"
)

func newKeysSign() *cobra.Command {
	var dir string
	var yes bool
	cmd := &cobra.Command{
		Use:   "sign",
		Short: "Add the signatures of this machine's keys to staged metadata",
		Long: `Add the signatures of this machine's keys to staged metadata.

This needs no connection to the cluster: the staged directory can travel on a disk. The
changes are printed first, and signed only after you confirm them.`,
		Example: "  redflag keys sign --keys ./alice --staged ./staged",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			repo, err := signing.Open(Dir(cmd), Options(cmd))
			if err != nil {
				return err
			}
			staged, err := readStaged(cmd, &dir)
			if err != nil {
				return err
			}
			lines, err := repo.Review(staged)
			if err != nil {
				return err
			}
			for _, l := range lines {
				fmt.Fprintln(cmd.ErrOrStderr(), l)
			}
			if err := cli.Confirm(cmd, yes, "Sign this?", "nothing was signed"); err != nil {
				return err
			}
			if staged, err = repo.Sign(staged); err != nil {
				return err
			}
			if err := staged.Write(dir); err != nil {
				return err
			}
			r, err := ceremony.Standing(repo, staged, dir)
			if err != nil {
				return err
			}
			return printResult(cmd, r)
		},
	}
	cmd.Flags().StringVar(&dir, "staged", "", "directory of the staged metadata (default: KEYS/staged)")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return cmd
}

func readStaged(cmd *cobra.Command, dir *string) (signing.Staged, error) {
	if *dir == "" {
		*dir = signing.StagedDir(Dir(cmd))
	}
	staged, err := signing.ReadStaged(*dir)
	if err == nil && staged.Empty() {
		err = api.Errorf(api.CodeNotFound, "nothing is staged in %s: no change there is waiting for signatures", *dir).WithHint("if the change is in another directory, pass that directory with --staged")
	}
	return staged, err
}

func newKeysPush() *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:     "push",
		Short:   "Send staged metadata to the cluster once enough keys have signed",
		Example: "  redflag keys push --staged ./staged",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			repo, client, err := Open(cmd, signing.Options{})
			if err != nil {
				return err
			}
			staged, err := readStaged(cmd, &dir)
			if err != nil {
				return err
			}
			r, err := (&ceremony.Keys{Client: client, Repo: repo, Dir: Dir(cmd)}).Push(cmd.Context(), staged, dir)
			if err != nil && !r.Complete() {
				return errors.Join(printResult(cmd, r), err)
			}
			if err != nil {
				return err
			}
			return printResult(cmd, r)
		},
	}
	cmd.Flags().StringVar(&dir, "staged", "", "directory of the staged metadata (default: KEYS/staged)")
	return cmd
}

// printResult prints the outcome of a change to the signed metadata.
func printResult(cmd *cobra.Command, r ceremony.Result) error {
	out := cmd.OutOrStdout()
	if r.Unchanged {
		_, err := fmt.Fprintln(out, "nothing to change: the cluster has these keys and roles already")
		return err
	}
	warnOfResult(cmd, r)
	if r.CA != nil {
		fmt.Fprintf(out, "your signature also confirms the certificate authority (CA) of the restored cluster (key %x). So agents that had switched to a newer CA since the backup can now connect again\n", []byte(r.CA.Key))
	}
	if r.Sent {
		_, err := fmt.Fprintln(out, "the change is applied: the cluster has the new metadata (the signed lists of keys and software), and agents will fetch it automatically\n  next: to see the keys and when they expire, run redflag keys status")
		return err
	}
	if err := printStandings(cmd, r.Standings); err != nil {
		return err
	}
	next := "send the signed change to the cluster: redflag keys push"
	if !r.Complete() {
		next = "the change is not applied until more keys have signed it, so pass " + r.Dir + " to the next signer, who adds a signature with: redflag keys sign --staged DIR"
	}
	_, err := fmt.Fprintln(out, "  next:", next)
	return err
}

// warnOfResult prints what a change has done besides its purpose.
func warnOfResult(cmd *cobra.Command, r ceremony.Result) {
	if r.SetAside != "" {
		cli.PrintWarning(cmd, "this command replaces an earlier change that was waiting for signatures. The earlier change was not applied, and is now in "+r.SetAside+": make that change again if you still want it")
	}
	if r.Unchecked {
		cli.Warn(cmd, "RedFlag cannot check whether your key directory is the latest copy, because no agent that could tell has connected since the cluster was restored. If it is an old copy, keys that you have revoked may now be valid again",
			"run redflag keys status; if it lists a key that you had revoked, revoke that key again")
	}
}
