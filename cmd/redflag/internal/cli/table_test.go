package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTablesFitAndLoseNothing(t *testing.T) {
	const id = "r-01K9ZZZZZZZZZZZZZZZZZZZZZZ"
	prose := strings.Repeat("the window is closed, ", 12)
	for name, row := range map[string][]string{
		"sentences":    {"eu1", "\x1b[33mwarn\x1b[0m", prose, prose + id},
		"labels":       {"till-1", strings.Repeat("site=zürich,", 30), "idle"},
		"hashes":       {id, strings.Repeat("a", 64), strings.Repeat("b", 64), prose},
		"many columns": slices.Repeat([]string{"1023.9MiB"}, 14),
	} {
		header := slices.Repeat([]string{"HEAD"}, len(row))
		for _, width := range []int{leastWidth, usualWidth} {
			table := tableText(header, [][]string{row}, width)
			for line := range strings.SplitSeq(table, "\n") {
				require.LessOrEqual(t, widthOf(line), width, "%s:\n%s", name, table)
			}
			all := strings.Join(row, " ")
			for word := range strings.FieldsSeq(strings.ReplaceAll(all, ",", " ")) {
				require.Equal(t, strings.Count(all, word), strings.Count(table, word), "%s:\n%s", name, table)
			}
		}
	}
}

func TestScriptsGetEachRowOnOneLine(t *testing.T) {
	long := strings.Repeat("word ", 50)
	var out strings.Builder
	require.NoError(t, PrintTable(&out, "", []string{"ID", "EVENT"}, [][]string{{"1234", long}}))
	require.Equal(t, "ID    EVENT\n1234  "+long+"\n", out.String())
}

func TestOverviewFitsOneScreen(t *testing.T) {
	var out strings.Builder
	problems := slices.Repeat([]Problem{{strings.Repeat("bad\x1b\n", 900), "redflag events"}}, 40)
	require.NoError(t, PrintOverview(&out, Verdict(problems), nil, problems))
	require.LessOrEqual(t, strings.Count(out.String(), "\n"), 24)
	require.Contains(t, out.String(), "and 35 more")
	require.NotContains(t, out.String(), "\x1b")
}
