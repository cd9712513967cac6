package fleet

import (
	"encoding/csv"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/meter"
)

func wantsCSV(cmd *cobra.Command) bool {
	v, _ := cmd.Flags().GetBool("csv")
	return v
}

func checkFormat(cmd *cobra.Command, _ []string) error {
	if wantsCSV(cmd) && cli.WantsJSON(cmd) {
		return cli.Usagef("use either --csv or --json")
	}
	return nil
}

// column is a value of a CSV row, with its heading.
type column struct {
	name  string
	value any
}

func printSitesCSV(w io.Writer, sites []api.Site) error {
	return printCSV(w, sites, func(s api.Site) []column {
		return append(billColumns(s.Name, s.Bill), []column{
			{"forecast", s.Forecast},
			{"monthly_limit", s.MonthlyLimit},
			{"left", s.Left},
			{"region", s.Region},
			{"machines", s.Machines},
			{"online", s.Online},
			{"uncounted", s.Uncounted},
			{"waiting", s.Waiting},
			{"lacks_versions", s.Lacks.Versions},
			{"lacks_updates", s.Lacks.Updates},
			{"lacks_security", s.Lacks.Security},
			{"lacks_unknown", s.Lacks.Unknown},
			{"download_limit", s.DownloadLimit},
			{"upload_limit", s.UploadLimit},
			{"rate_bits_per_second", int64(s.Rate)},
			{"warnings", strings.Join(s.Warnings, " | ")},
		}...)
	})
}

// printHistoryCSV prints the oldest bill first. No day is in two rows, so that columns can be added up.
func printHistoryCSV(w io.Writer, s *api.SiteDetail) error {
	bills := slices.Concat(s.Earlier, s.Days)
	slices.Reverse(bills[:len(s.Earlier)])
	return printCSV(w, bills, func(b api.Bill) []column { return billColumns(s.Name, b) })
}

func billColumns(site string, b api.Bill) []column {
	columns := []column{{"site", site}, {"first_day", date(b.From)}, {"last_day", lastDay(b)}, {"total", b.Total}, {"saved", b.Saved}}
	for purpose, f := range meter.Flows(b.Traffic) {
		columns = append(columns, column{purpose + "_down", f.Down}, column{purpose + "_up", f.Up})
	}
	return columns
}

func printCSV[T any](w io.Writer, items []T, columnsOf func(T) []column) error {
	var none T
	rows := [][]string{nil}
	for _, c := range columnsOf(none) {
		rows[0] = append(rows[0], c.name)
	}
	for _, item := range items {
		var cells []string
		for _, c := range columnsOf(item) {
			cells = append(cells, cli.Plain(c.value))
		}
		rows = append(rows, api.TextCells(cells...))
	}
	return csv.NewWriter(w).WriteAll(rows)
}
