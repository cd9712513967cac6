package compliance

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/distro/sources/pkgversion"
)

func TestReportCountsMachinesAndShowsRollbacks(t *testing.T) {
	t.Parallel()
	rep := &report{query: query{period: period{on(1) / day * day, on(20)}, limitDays: 14}}
	for _, m := range []struct {
		id        string
		installed string // at the end of the period
		scans     []*scan
	}{
		{"again", "2", []*scan{found(3, "1", "2"), found(4, "2", ""), found(5, "1", "2"), found(6, "2", ""), found(7, "1", "2"), found(8, "2", "")}},
		{"back", "1", []*scan{found(3, "1", "2"), found(4, "2", ""), found(5, "1", "2")}},
		{"pulled", "1", []*scan{found(3, "1", "2"), found(4, "2", ""), found(5, "1", "")}}, // the source no longer offers it
		{"twice", "3", []*scan{found(3, "1", "2"), found(4, "2", ""), found(9, "2", "3"), found(10, "3", "")}},
	} {
		var s scanRecord
		var ended []gap
		for _, sc := range m.scans {
			next, closed := s.advance(sc, sc.at)
			s = next
			ended = append(ended, closed...)
		}
		one := newMachine(&api.Agent{ID: m.id, EnrolledAt: utc(on(1))}, s, ended, nil)
		one.findUndone(rep.period, pkgversion.Debian, func(_, _ string) string { return m.installed })
		rep.machines = append(rep.machines, one)
	}
	machinesByVersion := func(table updateTable) map[string]int {
		counts := map[string]int{}
		for _, row := range rep.updateRows()[table] {
			counts[row.Fix.Version] += row.Machines
		}
		return counts
	}
	require.Equal(t, map[string]int{"2": 2, "3": 1}, machinesByVersion(tablePatched))
	require.Equal(t, map[string]int{"2": 3}, machinesByVersion(tableUndone))
	require.Equal(t, 3, summarize(rep.query, rep.machines).Total.Fixed.Count)

	var page, table strings.Builder
	require.NoError(t, rep.writeHTML(&page))
	require.Contains(t, page.String(), "<h2>Rolled back</h2>")
	require.NoError(t, rep.writeCSV(&table))
	require.Contains(t, table.String(), "\nrolled_back,back,")
	require.Equal(t, 3, strings.Count(table.String(), "\npatched,"))
}
