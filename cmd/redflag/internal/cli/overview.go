package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"redflag/internal/base/text"
)

// Problem is something that needs a person.
type Problem struct {
	Summary string `json:"summary"`
	Advice  string `json:"advice,omitempty"`
}

// Fact is a line of an overview.
type Fact struct{ Name, Text string }

// These limits keep an overview on one screen.
const (
	shownProblems = 5
	longestText   = 300 // bytes
)

// Verdict is the first line of an overview.
func Verdict(problems []Problem) string {
	if len(problems) == 0 {
		return "All is well."
	}
	return "Needs attention: " + Counted(len(problems), "problem") + "."
}

// PrintOverview answers "is all well?": with a verdict, the facts, and the first problems.
func PrintOverview(w io.Writer, verdict string, facts []Fact, problems []Problem) error {
	width := cmp.Or(terminalWidth(w), usualWidth)
	var out strings.Builder
	out.WriteString(hanging("", Plain(verdict), width) + "\n")
	for _, f := range facts {
		out.WriteString(hanging(fmt.Sprintf("%-18s", f.Name), text.Clip(Plain(f.Text), longestText), width))
	}
	if len(problems) > 0 {
		out.WriteByte('\n')
	}
	for _, p := range problems[:min(len(problems), shownProblems)] {
		out.WriteString(hanging("- ", text.Clip(Plain(p.Summary), longestText), width))
		if p.Advice != "" {
			out.WriteString(hanging("  next: ", Plain(p.Advice), width))
		}
	}
	if more := len(problems) - shownProblems; more > 0 {
		fmt.Fprintf(&out, "and %d more; --json lists all\n", more)
	}
	_, err := io.WriteString(w, out.String())
	return err
}
