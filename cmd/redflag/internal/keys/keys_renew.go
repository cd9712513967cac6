package keys

import (
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/consensus/state"
	"redflag/publish/ceremony"
	"redflag/trust"
	"redflag/trust/signing"
)

func newKeysRenew() *cobra.Command {
	var force, yes bool
	cmd := &cobra.Command{
		Use:   "renew [ROLE]",
		Short: "Extend root, targets and the yearly credentials, or the expiry of one role",
		Long: `Extend root, targets and the yearly credentials, or the expiry of one role.

Without ROLE, an admin renews all that a standing policy needs for another year. The command
signs root and targets for 400 days, or for 365 and 90 days if no role signs only patch sets.
It then lists the credentials and API tokens that were created for a year, and extends them to
the end of the root once you confirm. Their keys stay the same, so you replace no file. First
revoke those that must end: redflag operator revoke NAME. One that expired over 30 days ago
stays expired: replace it with redflag operator renew.

With ROLE, it renews only root, targets or that delegated role.

After a restore, this also returns to the cluster what you have signed since its backup. Use
the copy of the keys that was used last: one that is older than what agents have seen is refused.`,
		Example: `  redflag keys renew
  redflag keys renew targets
  redflag keys renew app`,
		Args: cli.AtMostOneArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			k, err := Ceremony(cmd)
			if err != nil {
				return err
			}
			k.Force = force
			if len(args) == 0 {
				return renewAll(cmd, k, yes)
			}
			r, err := k.Renew(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return printResult(cmd, r)
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "after a restore of the cluster, sign even with an outdated copy of the key directory; use this only if the newest copy is lost")
	cmd.Flags().BoolVar(&yes, "yes", false, "extend the yearly credentials without asking for confirmation")
	return cmd
}

// renewAll renews root, targets and the yearly credentials. It can be repeated after a failure at any point.
func renewAll(cmd *cobra.Command, k *ceremony.Keys, yes bool) error {
	self, err := cli.Whoami(cmd, k.Client)
	if err != nil {
		return err
	}
	if self.Role != api.OperatorAdmin || self.Scope != nil {
		return api.Errorf(api.CodeDenied, "nothing was renewed: you are signed in as \"%s\", who is not an admin of the whole cluster", self.ID).
			WithHint("to renew everything, pass an admin's credential with --credential. To renew only the signed list of published software, run redflag keys renew targets (for a delegated role: redflag keys renew ROLE)")
	}
	r, until, err := k.RenewTopLevel(cmd.Context())
	if err != nil {
		return err
	}
	if err := printResult(cmd, r); err != nil {
		return err
	}
	var operators []api.Operator
	if err := k.Client.Do(cmd.Context(), http.MethodGet, "/v1/operators", nil, &operators); err != nil {
		return err
	}
	yearly := chooseCredentials(cmd, operators, time.Now())
	if err := extendCredentials(cmd, k.Client, yearly, until, yes); err != nil {
		return err
	}
	if !r.Sent {
		return fmt.Errorf("the list of signing keys (root) and the list of published software (targets) are not renewed yet: %w", signing.ErrIncomplete)
	}
	return printNextRenewal(cmd, state.RoleTargets, k.Repo.Targets()) // the new root lasts at least as long
}

// chooseCredentials returns the credentials that a renewal extends. It warns of those that become valid again, and of
// those that it leaves out, because a timer may use one of them.
func chooseCredentials(cmd *cobra.Command, operators []api.Operator, now time.Time) (yearly []api.Operator) {
	for _, op := range operators {
		if op.Provider != "" || op.ExpiresAt.IsZero() || !op.RevokedAt.IsZero() {
			continue
		}
		warn := func(what, next string) {
			cli.Warn(cmd, "the credential of "+op.ID+" "+what, next)
		}
		end := date(op.ExpiresAt)
		replace := "to include this credential in future yearly renewals, replace it with one that lasts a year: " + op.RenewCommand() + " --ttl 1y"
		revoke := "if nobody needs this credential any more: redflag operator revoke " + op.ID
		switch {
		case state.CanExtend(&op, now):
			yearly = append(yearly, op)
			if !op.Live(now) {
				warn("expired on "+end+", and this renewal makes it valid again", revoke)
			}
		case op.Live(now):
			warn("was created for less than a year, so it is not extended, and still ends on "+end, replace)
		default:
			warn("expired on "+end+", and stays expired because this command cannot extend it", replace+"; "+revoke)
		}
	}
	return yearly
}

// extendCredentials extends the credentials of operators after a confirmation. One refusal does not hold back the others.
func extendCredentials(cmd *cobra.Command, client *api.Client, operators []api.Operator, until time.Time, yes bool) error {
	if len(operators) == 0 {
		return nil
	}
	if err := printOperators(cmd.ErrOrStderr(), operators); err != nil {
		return err
	}
	question := "Extend these credentials, and every copy of them, until " + date(until) + "?"
	if err := cli.Confirm(cmd, yes, question, "no credential was extended"); err != nil {
		return err
	}
	var failure error
	for _, op := range operators {
		var extended api.Operator
		path := "/v1/operators/" + url.PathEscape(op.ID) + "/extend"
		if err := client.Do(cmd.Context(), http.MethodPost, path, api.ExtendOperatorRequest{ExpiresAt: until}, &extended); err != nil {
			cli.PrintWarning(cmd, "the credential of "+op.ID+" was not extended")
			cli.Report(cmd.ErrOrStderr(), err)
			failure = cli.ExitWith(cli.ExitCode(err))
			continue
		}
		fmt.Fprintf(cmd.OutOrStdout(), "the credential of %s is valid until %s\n", cli.Plain(op.ID), date(extended.ExpiresAt))
	}
	return failure
}

// printNextRenewal says when the metadata of a role expires.
func printNextRenewal(cmd *cobra.Command, role string, file []byte) error {
	due, err := trust.ExpiryOf(role, file)
	if err != nil {
		return err
	}
	return cli.Printf(cmd, "the next renewal is due before %s: run redflag keys renew before that day, or updates will stop\n", date(due))
}

func date(t time.Time) string { return t.UTC().Format(time.DateOnly) }
