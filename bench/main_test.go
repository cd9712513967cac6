package main

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/bench/row"
	"redflag/internal/testing/tier"
)

func TestChoose(t *testing.T) {
	chosen, err := choose("idle-bill,image-update")
	require.NoError(t, err)
	require.Equal(t, []suite{patchDay}, chosen)
	_, err = choose("month,year")
	require.ErrorContains(t, err, `no suite "year"`)
}

// checkout changes to a new repository, and returns its commit.
func checkout(t *testing.T) string {
	t.Helper()
	tier.Programs(t, "git")
	t.Chdir(t.TempDir())
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	require.NoError(t, shell(t.Context(), `mkdir -p bin docs/images && echo bin >.gitignore && git init -q -b main &&
		git config user.name test && git config user.email test@example.invalid && git add . && git commit -qm code`))
	commit, err := cleanCommit(t.Context())
	require.NoError(t, err)
	return commit
}

// oneRow returns a suite that meets its goal, and then runs a command.
func oneRow(id, then string) suite {
	return suite{id: id, rows: []string{"size"}, command: `echo '{"name":"size","value":1,"goal":"≤ 1"}' >$REDFLAG_BENCH_ROWS; ` + then}
}

func TestAMissedGoalIsRecordedAndABrokenRunIsNot(t *testing.T) {
	r := results{Suites: map[string]measured{}}
	misses := suite{id: "binary", rows: []string{"size"}, command: `echo '{"name":"size","value":2,"goal":"≤ 1"}' >$REDFLAG_BENCH_ROWS`}
	err := r.record(t.Context(), checkout(t), []suite{oneRow("caps", "false"), oneRow("sim", ": >$REDFLAG_BENCH_ROWS"), misses})
	require.ErrorContains(t, err, "caps: exit status 1")
	require.ErrorContains(t, err, "sim: it measured []")
	require.Len(t, r.Suites, 1)
	require.ErrorContains(t, err, "binary: size: 2 misses the goal ≤ 1")
	page, err := os.ReadFile(pageFile)
	require.NoError(t, err)
	require.Contains(t, string(page), "| size | 2 | ≤ 1, **missed** |")
}

func TestOnlyACleanCommitIsRecorded(t *testing.T) {
	r, commit := results{Suites: map[string]measured{}}, checkout(t)
	require.NoError(t, r.record(t.Context(), commit, []suite{
		oneRow("caps", "touch docs/images/bench-new.svg"), oneRow("sim", "git add . && git commit -qm figures"),
	}))
	require.ErrorContains(t, r.record(t.Context(), commit, []suite{oneRow("binary", "touch new.go")}), "new.go")
	require.ErrorContains(t, run(t.Context(), nil), "commit or stash")
	require.ErrorContains(t, r.record(t.Context(), commit, []suite{oneRow("binary", "git add . && git commit -qm more")}), "has changed")
	require.Contains(t, r.lacking(commit), "binary")
	require.NotContains(t, r.lacking(commit), "sim")
}

func TestThePatchDayFillsThreeSections(t *testing.T) {
	all := numbered(slices.Concat(idleUsage.rows, patchDay.rows, imageUpdate.rows))
	sections, err := patchDay.divide(all)
	require.NoError(t, err)
	require.Len(t, sections, 3)

	all.Rows = all.Rows[:len(all.Rows)-1]
	_, err = patchDay.divide(all)
	require.Error(t, err)
}

func TestTheMonthIsAGridThatShowsItsGoals(t *testing.T) {
	m := numbered(month.rows)
	m.Rows[5].Goal, m.Rows[11].Goal = "≤ 100", "≤ 10"
	page := string(results{map[string]measured{month.id: m}}.page())
	require.Contains(t, page, "| the month | 5 (goal ≤ 100) | 11 (goal ≤ 10, **missed**) | 17 | 23 | 29 |")
}

func numbered(names []string) (m measured) {
	for i, name := range names {
		m.Rows = append(m.Rows, row.Row{Name: name, Value: float64(i)})
	}
	return m
}
