package main

import (
	"fmt"
	"math"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// figure returns the value of a row, or NaN if it was not measured.
func (r results) figure(suite, name string) float64 {
	for _, row := range r.Suites[suite].Rows {
		if row.Name == name {
			return row.Value
		}
	}
	return math.NaN()
}

func (r results) mb(suite, name string) string { return fmt.Sprintf("%.0f MB", r.figure(suite, name)) }

func (r results) monthOf(column string) string { return r.mb(month.id, column+": the month") }

// onBadLink returns the traffic of a patch set behind the lossy link, which the benchmark has as a share of the set's size.
func (r results) onBadLink(column string) string {
	size := r.figure("links", "lossy: size of the patch set")
	return fmt.Sprintf("%.1f MB", size*r.figure("links", column+": lossy, traffic")/100)
}

// readmeFigures returns the rows and sentences of the README that have figures of the benchmarks.
func (r results) readmeFigures() []string {
	cells := func(figure func(string) string, columns ...string) string {
		var row []string
		for _, column := range columns {
			row = append(row, figure(column))
		}
		return "| " + strings.Join(row, " | ") + " |"
	}
	patchSet := func(column string) string { return r.mb(month.id, column+": a patch set with a kernel") }
	shop := []string{"RedFlag", "caches in the shop", "each machine for itself"}
	idle := r.Suites[idleUsage.id].Rows[0]
	return []string{
		cells(r.monthOf, shop...),
		cells(patchSet, shop...),
		"1.5 % loss " + cells(r.onBadLink, "RedFlag", "apt-cacher-ng", "apt on each machine"),
		"the month takes " + r.monthOf("RedFlag, metered"),
		"the same OS updates take " + r.mb(month.id, "a first patch day with that set"),
		"or " + r.mb(month.id, "a first patch day with an archive") + " with [an archive of old versions]",
		"an idle machine uses up to " + strings.TrimPrefix(idle.Goal, "≤ ") + " MB a month",
	}
}

func TestReadmeHasTheMeasuredFigures(t *testing.T) {
	r, err := load("../" + resultsFile)
	require.NoError(t, err)
	file, err := os.ReadFile("../README.md")
	require.NoError(t, err)
	rest := strings.Join(strings.Fields(string(file)), " ")
	for _, sentence := range r.readmeFigures() {
		require.Contains(t, rest, sentence)
		rest = strings.Replace(rest, sentence, "", 1)
	}
	require.Empty(t, regexp.MustCompile(`[0-9.,]+ ([kMG]B|%)`).FindAllString(rest, -1), "add each figure to readmeFigures")
	for _, row := range r.Suites[month.id].Rows {
		require.False(t, row.Missed(), row.Name)
	}
}

func TestSitesPageHasTheMeasuredFigures(t *testing.T) {
	r, err := load("../" + resultsFile)
	require.NoError(t, err)
	page, err := os.ReadFile("../docs/operations/sites.md")
	require.NoError(t, err)
	for _, cell := range []string{
		r.monthOf("RedFlag"), r.monthOf("RedFlag, one machine"),
		r.monthOf("RedFlag, metered") + ", plus " + r.mb(idleUsage.id, "a node without a vote") + " if it has its own node",
	} {
		require.Contains(t, string(page), "| "+cell+" |")
	}
}
