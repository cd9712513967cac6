package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"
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

// PrintOverview answers "is all well?": with a verdict, the facts, and the first problems.
func PrintOverview(w io.Writer, facts []Fact, problems []Problem) error {
	width := cmp.Or(terminalWidth(w), usualWidth)
	var out strings.Builder
	if len(problems) == 0 {
		out.WriteString("All is well.\n\n")
	} else {
		fmt.Fprintf(&out, "Needs attention: %s.\n\n", Counted(len(problems), "problem"))
	}
	for _, f := range facts {
		out.WriteString(hanging(fmt.Sprintf("%-18s", f.Name), ClippedTo(longestText, Plain(f.Text)), width))
	}
	if len(problems) > 0 {
		out.WriteByte('\n')
	}
	for _, p := range problems[:min(len(problems), shownProblems)] {
		out.WriteString(hanging("- ", ClippedTo(longestText, Plain(p.Summary)), width))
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
