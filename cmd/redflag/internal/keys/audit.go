package keys

import (
	"encoding/csv"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/text"
)

func newAuditCommand() *cobra.Command {
	var filter api.AuditFilter
	var since string
	var verify, asCSV bool
	var limit int
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "Show and verify the audit log",
		Long: `Show and verify the audit log: who changed what, signed in or was refused, and from where, oldest first.

--json prints the requests themselves, with the node that received them and their
correlation id.`,
		Example: `  redflag audit --who alice
  redflag audit --since 30d --csv
  redflag audit --verify`,
		Args: cli.ExactArgs(),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, _ []string) error {
			if since != "" {
				var err error
				if filter.Since, err = cli.ParseTime(since, time.Now()); err != nil {
					return cli.WrongUsage(err)
				}
			}
			records, err := api.List[api.AuditRecord](cmd.Context(), client, "/v1/audit", url.Values{}, 0)
			if err != nil {
				return err
			}
			if bad := api.VerifyAudit(records); bad != nil {
				return api.Errorf(api.CodeConflict, "the audit log was tampered with: the hash chain breaks at record %d, so a record was changed or removed at that point", bad.Seq).
					WithHint("compare this audit log with that of another node: redflag audit --server URL")
			}
			if verify {
				return cli.Printf(cmd, "the audit log is verified: the hash chain of %d records is intact\n", len(records))
			}
			if since != "" && len(records) > 0 && records[0].Seq > 1 && records[0].At.After(filter.Since) {
				cli.Warn(cmd, "the list may be incomplete, because the audit log no longer has records from before "+cli.Stamp(records[0].At), "to keep future records longer, raise the setting "+string(api.SettingAuditAge)+", or export the log regularly with --csv")
			}
			kept := []api.AuditRecord{}
			for _, r := range records {
				if filter.Matches(&r) {
					kept = append(kept, r)
				}
			}
			if limit > 0 {
				kept = kept[max(0, len(kept)-limit):]
			}
			if cli.WantsJSON(cmd) {
				return cli.PrintJSON(cmd.OutOrStdout(), kept)
			}
			if asCSV {
				return printAuditCSV(cmd.OutOrStdout(), kept)
			}
			var rows [][]string
			for _, r := range kept {
				rows = append(rows, []string{fmt.Sprint(r.Seq), cli.Stamp(r.At), r.Who, text.Clip(r.Words(), 200), cli.OrDash(r.From)})
			}
			return cli.PrintTable(cmd.OutOrStdout(), "No records match.", []string{"SEQ", "AT", "WHO", "WHAT", "FROM"}, rows)
		}),
	}
	cmd.Flags().StringVar(&filter.Who, "who", "", "only records of callers whose name contains this text")
	cmd.Flags().StringVar(&filter.Action, "action", "", "only records whose action (see --json) or description contains this text")
	cmd.Flags().StringVar(&since, "since", "", "only records after this time (2026-12-01), or from this recent period (30d)")
	cmd.Flags().BoolVar(&asCSV, "csv", false, "print CSV instead of a table")
	cmd.Flags().IntVar(&limit, "limit", 0, "show only this many of the newest records; 0 for all")
	cmd.Flags().BoolVar(&verify, "verify", false, "only verify that no record was changed or removed")
	cli.AddClientFlags(cmd)
	cli.AddJSONFlag(cmd)
	cmd.MarkFlagsMutuallyExclusive("csv", "json")
	return cmd
}

func printAuditCSV(w io.Writer, records []api.AuditRecord) error {
	rows := [][]string{{"seq", "at", "who", "what", "from", "node", "signed", "action", "target", "correlation_id", "hash"}}
	for _, r := range records {
		rows = append(rows, api.TextCells(strconv.FormatUint(r.Seq, 10), cli.Stamp(r.At), r.Who, r.Words(), r.From, r.Node,
			strconv.FormatBool(r.Signed), r.Action, r.Target, r.CorrelationID, r.Hash))
	}
	return csv.NewWriter(w).WriteAll(rows)
}
