package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"redflag/internal/base/text"
)

// HasLog is the annotation of a command that writes its warnings to a structured log.
const HasLog = "has-log"

// EscapeOutput keeps control characters out of everything that a command prints.
func EscapeOutput(cmd *cobra.Command) {
	cmd.SetOut(text.Escaper{To: Raw(cmd.OutOrStdout())})
	cmd.SetErr(text.Escaper{To: Raw(cmd.ErrOrStderr())})
}

// Raw returns a command's output without the filter of EscapeOutput: for binary data, protocols and the
// command's own escape sequences.
func Raw(w io.Writer) io.Writer {
	if e, ok := w.(text.Escaper); ok {
		return e.To
	}
	return w
}

// AddJSONFlag adds --json to a listing.
func AddJSONFlag(cmd *cobra.Command) {
	cmd.Flags().Bool("json", false, "print JSON instead of a table")
}

// WithLimit adds --limit to a listing, see LimitOf and FirstOf.
func WithLimit(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().Int("limit", 0, "maximum number of rows; 0 for all")
	return cmd
}

// LimitOf returns the value of --limit. Zero means no limit.
func LimitOf(cmd *cobra.Command) int {
	n, _ := cmd.Flags().GetInt("limit")
	return n
}

// FirstOf returns the first --limit elements of a listing that the API returns as a whole.
func FirstOf[T any](cmd *cobra.Command, all []T) []T {
	if n := LimitOf(cmd); n > 0 && n < len(all) {
		return all[:n]
	}
	return all
}

// WantsJSON reports whether --json is set.
func WantsJSON(cmd *cobra.Command) bool {
	v, _ := cmd.Flags().GetBool("json")
	return v
}

// PrintJSON prints an indented JSON value.
func PrintJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// PrintJSONLine prints one JSON value on one line.
func PrintJSONLine(w io.Writer, v any) error { return json.NewEncoder(w).Encode(v) }

// IsTerminal reports whether f is a terminal.
func IsTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

// OrDash returns s, or "-" if it is empty.
func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// PrintIndented prints indented lines without control characters.
func PrintIndented(out io.Writer, lines []string) {
	for _, line := range slices.Compact(lines) { // two architectures can produce the same line
		fmt.Fprintln(out, "  "+Plain(line))
	}
}

// Printf prints the result of a command.
func Printf(cmd *cobra.Command, format string, args ...any) error {
	_, err := fmt.Fprintf(cmd.OutOrStdout(), format, args...)
	return err
}

// PrintLines prints lines.
func PrintLines(out io.Writer, lines []string) {
	for _, line := range lines {
		fmt.Fprintln(out, line)
	}
}
