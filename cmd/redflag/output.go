package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// addJSONFlag adds --json to a listing.
func addJSONFlag(cmd *cobra.Command) {
	cmd.Flags().Bool("json", false, "print JSON instead of a table")
}

// withLimit adds --limit to a listing, see limitOf and firstOf.
func withLimit(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().Int("limit", 0, "maximum number of rows; 0 for all")
	return cmd
}

// limitOf returns the value of --limit. Zero means no limit.
func limitOf(cmd *cobra.Command) int {
	n, _ := cmd.Flags().GetInt("limit")
	return n
}

// firstOf returns the first --limit elements of a listing that the API returns as a whole.
func firstOf[T any](cmd *cobra.Command, all []T) []T {
	if n := limitOf(cmd); n > 0 && n < len(all) {
		return all[:n]
	}
	return all
}

func wantsJSON(cmd *cobra.Command) bool {
	v, _ := cmd.Flags().GetBool("json")
	return v
}

func printJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// printJSONLine prints one JSON value on one line.
func printJSONLine(w io.Writer, v any) error { return json.NewEncoder(w).Encode(v) }

// printTable prints aligned columns, or the text empty if there are no rows. It
// replaces control characters.
func printTable(w io.Writer, empty string, header []string, rows [][]string) error {
	clean := make([][]string, len(rows))
	for i, row := range rows {
		for _, cell := range row {
			clean[i] = append(clean[i], plain(cell))
		}
	}
	return printColoured(w, empty, header, clean)
}

// printColoured is printTable for cells that may contain escape sequences.
func printColoured(w io.Writer, empty string, header []string, rows [][]string) error {
	if len(rows) == 0 {
		_, err := fmt.Fprintln(w, empty)
		return err
	}
	tw := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(tw, strings.Join(header, "\t"))
	for _, row := range rows {
		fmt.Fprintln(tw, strings.Join(row, "\t"))
	}
	return tw.Flush()
}

func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

// orDash returns s, or "-" if it is empty.
func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
