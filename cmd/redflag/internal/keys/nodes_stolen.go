package keys

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/publish/ceremony"
	"redflag/trust/signing"
)

// RemoveStolen removes a node and replaces every key that it could decrypt.
func RemoveStolen(cmd *cobra.Command, client *api.Client, node string, since time.Time) error {
	var told error // the first error from printing a step
	s := &ceremony.Stolen{
		Client: client, Node: node, Since: since,
		Keys:            ceremony.Keys{Dir: Dir(cmd), New: newKeyOptions(cmd)},
		OpenKeys:        func() (*signing.Repository, error) { return signing.Open(Dir(cmd), Options(cmd)) },
		RenewCredential: func(bundle []byte) error { return refreshCredential(cmd, bundle) },
		Tell: func(step ceremony.Step) {
			if err := printStep(cmd, step); told == nil {
				told = err
			}
		},
		Wait: func(members []string) {
			fmt.Fprintf(cmd.ErrOrStderr(), "waiting for these nodes and agents to confirm the new CA: %s\n", strings.Join(members, ", "))
		},
	}
	theft, err := s.Run(cmd.Context())
	if err != nil {
		return err
	}
	if told != nil {
		return told
	}
	defer warnOfOtherCredentials(cmd)
	return printTheft(cmd, theft)
}

func printStep(cmd *cobra.Command, step ceremony.Step) error {
	out := cmd.OutOrStdout()
	if step.Done != "" {
		fmt.Fprintln(out, "done:", step.Done)
	}
	if step.Left != "" {
		fmt.Fprintln(out, "left:", step.Left)
	}
	for _, next := range step.Next {
		fmt.Fprintln(out, "  next:", next)
	}
	if step.Staged == nil {
		return nil
	}
	return printResult(cmd, *step.Staged)
}

// printTheft lists what the thief may have created, changed or read.
func printTheft(cmd *cobra.Command, theft api.Theft) error {
	out, rows := cmd.OutOrStdout(), make([][]string, len(theft.Changes))
	for i, c := range theft.Changes {
		rows[i] = []string{c.Kind, c.Name, cli.Ago(c.At), c.Reason, c.Revoke}
	}
	fmt.Fprintf(out, "\nThe thief may have created, changed or read the following since %s. Review each item, and revoke any that you cannot trust:\n\n", cli.Stamp(theft.Since))
	if err := cli.PrintTable(out, "Nothing.", []string{"KIND", "NAME", "WHEN", "WHY", "TO REVOKE"}, rows); err != nil {
		return err
	}
	if theft.More > 0 {
		fmt.Fprintf(out, "and %d more; to see them, revoke some of the items above and run this command again\n", theft.More)
	}
	if len(theft.Left) > 0 {
		fmt.Fprintf(out, "\nThe cleanup after the theft is not finished.\n  next: deal with the steps marked \"left\" above, then repeat: redflag nodes remove %s --stolen\n", theft.Node)
	}
	return nil
}

// ParseSince reads a time in the past.
func ParseSince(text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	now := time.Now()
	at, err := cli.ParseTime(text, now)
	if err == nil && !at.Before(now) {
		err = cli.Usagef("--since must be a time in the past, but %q is not", text)
	}
	return at, err
}
