package keys

import (
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newOperatorRevoke() *cobra.Command {
	return &cobra.Command{
		Use:   "revoke NAME",
		Short: "Revoke an operator's key or token, or end the sessions of a person",
		Long: `Revoke an operator's key or token, or end the sessions of a person.

NAME is an operator, or a person's present name or address, as redflag operator list shows them.
For somebody who has signed in, this also revokes the viewers and the enrolment tokens that the
person has created or renewed. Disable the account at the identity provider first, or its owner
can sign in again.

The command prints what it has ended. It warns of what is left: operators with a similar name,
and the credentials and rollouts that NAME has created.`,
		Example: "  redflag operator revoke alice\n  redflag operator revoke anna@example.org",
		Args:    cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			// The name is signed as it was typed. If the command looked up an ID first, a stolen node could choose who is revoked.
			var ended api.RevokeOperatorResponse
			if err := cli.Do(cmd, http.MethodDelete, "/v1/operators/"+url.PathEscape(args[0]), nil, &ended); err != nil {
				return err
			}
			for _, line := range revocationLines(&ended) {
				fmt.Fprintln(cmd.OutOrStdout(), cli.Plain(line))
			}
			adviseOnKeysOf(cmd, ended.Revoked.ID)
			return nil
		},
	}
}

func revocationLines(ended *api.RevokeOperatorResponse) []string {
	op := &ended.Revoked
	lines := []string{op.ID + " is revoked"}
	if person := nameAndAddress(op); person != "" && person != op.ID {
		lines = append(lines, "  person: "+person)
	}
	if ended.Sessions > 0 {
		lines = append(lines, fmt.Sprintf("  sessions ended: %d", ended.Sessions))
	}
	for _, id := range ended.Operators {
		line := "  credential ended: " + id
		if id != op.ID {
			line += "; if a program uses it, create it again with redflag operator create"
		}
		lines = append(lines, line)
	}
	for _, id := range ended.Tokens {
		lines = append(lines, "  enrolment token ended: "+id)
	}
	if op.Provider != "" {
		lines = append(lines, "  next: disable the account at the identity provider "+op.Provider+" too; otherwise this person can sign in again")
	}
	return lines
}
