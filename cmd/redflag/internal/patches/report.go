package patches

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/durable"
)

func newReportCommand() *cobra.Command {
	var selectors []string
	var month, dir string
	cmd := &cobra.Command{
		Use:   "report",
		Short: "Write a month's security updates as HTML and CSV, for auditors",
		Long: `Write a month's security updates as HTML and CSV, for auditors.

The report says what was patched, what was missing at the end of the month and since when,
who approved patch sets, and on which machines they failed. redflag-report-MONTH.html is
for reading and printing. redflag-report-MONTH.csv has a row for each update of each
machine. Months are in UTC, and the nodes keep 400 days.`,
		Example: `  redflag report
  redflag report --month 2026-12 --select label:scope=pci --dir audits`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := cli.Connect(cmd)
			if err != nil {
				return err
			}
			q, files := queryOfFlags(cmd, selectors, "by", "limit-days"), map[string]string{}
			q.Set("month", monthOf(month, time.Now()))
			for _, format := range []string{"html", "csv"} {
				q.Set("format", format)
				files[format] = filepath.Join(dir, "redflag-report-"+q.Get("month")+"."+format)
				err := client.Download(cmd.Context(), "/v1/report?"+q.Encode(), func(body io.Reader, _ int64) error { return saveReport(cmd, files[format], body) })
				if err != nil {
					return err
				}
			}
			if cli.WantsJSON(cmd) {
				return cli.PrintJSON(cmd.OutOrStdout(), files)
			}
			return cli.Printf(cmd, "wrote %s and %s\n", files["html"], files["csv"])
		},
	}
	cmd.Flags().StringVar(&month, "month", "", "month of the report, such as 2026-12, december or last (default: this month so far)")
	cmd.Flags().StringVar(&dir, "dir", ".", "directory for the two files")
	addComplianceFlags(cmd, &selectors)
	return cmd
}

// saveReport replaces a file only with a complete report. It keeps the earlier one, which may be about other machines.
func saveReport(cmd *cobra.Command, path string, body io.Reader) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	partial := path + ".partial"
	_ = os.Remove(partial) // left over from a run that was killed
	if err := durable.WriteSynced(partial, 0o644, func(w io.Writer) error { _, err := io.Copy(w, body); return err }); err != nil {
		_ = os.Remove(partial)
		return fmt.Errorf("write %s: %w", path, err)
	}
	if durable.Rename(path, path+".previous") == nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "a report for this month already existed; the earlier report was moved to %s.previous\n", path)
	}
	return durable.Rename(partial, path)
}
