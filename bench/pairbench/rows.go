//go:build linux

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"redflag/bench/row"
)

// line is a line of a table. Its cells are named by their columns.
type line struct {
	name  string
	cells []row.Row
}

func megabytes(name string, bytes float64) row.Row {
	return row.Row{Name: name, Value: bytes / 1e6, Unit: "MB"}
}

func seconds(name string, u usage) row.Row { return row.Row{Name: name, Value: u.Seconds, Unit: "s"} }

func memory(name string, kib float64, goal string) row.Row {
	return row.Row{Name: name, Value: kib / 1024, Unit: "MiB", Goal: goal}
}

func (p pair) lines(r *result) []line {
	if p.kind == program {
		return p.programLines(r)
	}
	now, before := r.By[today], r.By[released]
	whole := megabytes("whole", r.Whole)
	whole.Note = p.name + ": " + r.Versions
	return []line{{p.name, []row.Row{
		whole,
		megabytes("delta of 1.0.0", before.Bytes),
		megabytes("delta", now.Bytes),
		{Name: "against 1.0.0", Value: now.Bytes / before.Bytes, Goal: p.goal},
		seconds("time to make, 1.0.0", before.Making),
		seconds("time to make", now.Making),
		seconds("time to apply", now.Applying),
		memory("memory to apply", now.Applying.KiB, "≤ 128"),
		memory("memory of the compressor", now.Applying.ChildKiB, ""),
	}}}
}

func (p pair) programLines(r *result) (lines []line) {
	for _, tool := range p.tools() {
		c := r.By[tool]
		ratio := row.Row{Name: "against bsdiff", Value: c.Bytes / r.By[bsdiff].Bytes}
		if tool == today {
			ratio.Goal = "≤ 0.7"
			ratio.Note = fmt.Sprintf("%s: %.1f MB, from %s", p.name, r.Whole/1e6, r.Versions)
		}
		lines = append(lines, line{p.name + ", " + tool, []row.Row{
			{Name: "delta", Value: c.Bytes / 1e3, Unit: "kB"},
			ratio,
			seconds("time to make", c.Making),
			memory("memory to make", c.Making.KiB, ""),
			seconds("time to apply", c.Applying),
			memory("memory to apply", c.Applying.KiB, ""),
		}})
	}
	return lines
}

// describeLines returns lines for a terminal.
func describeLines(lines []line) string {
	var text strings.Builder
	for _, l := range lines {
		text.WriteString(l.name)
		for _, c := range l.cells {
			fmt.Fprintf(&text, " | %s: %.4g %s", c.Name, c.Value, c.Unit)
			if c.Missed() {
				fmt.Fprintf(&text, " MISSES %s", c.Goal)
			}
		}
		text.WriteString("\n")
	}
	return text.String()
}

// byColumn returns the rows of a table as make bench expects them.
func byColumn(lines []line) (rows []row.Row) {
	for column := range lines[0].cells {
		for _, l := range lines {
			cell := l.cells[column]
			cell.Name += ": " + l.name
			rows = append(rows, cell)
		}
	}
	return rows
}

func (b *bench) leaveRows(results map[string]*result) error {
	var updates, programs []line
	for _, p := range pairs {
		if p.kind == program {
			programs = append(programs, p.lines(results[p.id])...)
		} else {
			updates = append(updates, p.lines(results[p.id])...)
		}
	}
	uploads, err := os.ReadFile(filepath.Join(b.dir, "chromium-common", "uploads"))
	if err != nil {
		return err
	}
	pace, err := paceOf(string(uploads))
	if err != nil {
		return err
	}
	browser := pace.rows(results["chromium"], results["chromium-common"])
	for _, r := range slices.Concat(byColumn(updates), byColumn(programs), browser) {
		if err := r.Add(); err != nil {
			return err
		}
	}
	return nil
}
