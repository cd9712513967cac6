package main

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
)

func newAuditCommand() *cobra.Command {
	var who, action string
	var verify bool
	var limit int
	cmd := &cobra.Command{
		Use:     "audit",
		GroupID: "trust",
		Short:   "Show and verify the audit log",
		Long: `Show and verify the audit log: who changed what, and from where, oldest first.

--json prints the requests themselves, with the node that received them and their
correlation id.`,
		Example: `  redflag audit --who alice
  redflag audit --verify`,
		Args: exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := connect(cmd)
			if err != nil {
				return err
			}
			records, err := api.List[api.AuditRecord](cmd.Context(), client, "/v1/audit", url.Values{}, 0)
			if err != nil {
				return err
			}
			if bad := api.VerifyAudit(records); bad != nil {
				return api.Errorf(api.CodeConflict, "the audit log was tampered with: the hash chain breaks at record %d", bad.Seq).
					WithHint("compare it with another node's: redflag audit --server URL")
			}
			if verify {
				_, err := fmt.Fprintf(cmd.OutOrStdout(), "the hash chain of %d records is intact\n", len(records))
				return err
			}
			kept := []api.AuditRecord{}
			for _, r := range records {
				if strings.Contains(r.Who, who) && (strings.Contains(r.Action, action) || strings.Contains(r.Words(), action)) {
					kept = append(kept, r)
				}
			}
			if limit > 0 {
				kept = kept[max(0, len(kept)-limit):]
			}
			if wantsJSON(cmd) {
				return printJSON(cmd.OutOrStdout(), kept)
			}
			var rows [][]string
			for _, r := range kept {
				rows = append(rows, []string{fmt.Sprint(r.Seq), stamp(r.At), r.Who, clippedTo(200, r.Words()), orDash(r.From)})
			}
			return printTable(cmd.OutOrStdout(), "No records match.", []string{"SEQ", "AT", "WHO", "WHAT", "FROM"}, rows)
		},
	}
	cmd.Flags().StringVar(&who, "who", "", "only records of callers whose name contains this")
	cmd.Flags().StringVar(&action, "action", "", "only records whose action (see --json) or description contains this")
	cmd.Flags().IntVar(&limit, "limit", 0, "maximum number of records, the newest; 0 for all")
	cmd.Flags().BoolVar(&verify, "verify", false, "only verify that no record was changed or removed")
	addClientFlags(cmd)
	addJSONFlag(cmd)
	return cmd
}
