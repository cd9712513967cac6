package main

import (
	"bytes"
	"fmt"
	"math"
	"path/filepath"
	"strconv"
)

const preface = `# Benchmarks

` + "`make bench`" + ` writes this page from ` + "`benchmarks.json`" + `. Do not edit it.
Compare ratios within one run. Single times and rates depend on the machine, whose cores
the agents, the nodes and the benchmark share.
`

// page returns the results as a Markdown page.
func (r results) page() []byte {
	var b bytes.Buffer
	b.WriteString(preface)
	for _, s := range suites {
		m, ok := r.Suites[s.id]
		fmt.Fprintf(&b, "\n## %s\n\n", s.title)
		if s.about != "" {
			fmt.Fprintf(&b, "%s\n\n", s.about)
		}
		fmt.Fprintf(&b, "    %s\n", s.command)
		if s.long {
			fmt.Fprintf(&b, "    go run ./bench -only %s     # too long for make bench\n", s.id)
		}
		b.WriteString("\n")
		if !ok {
			b.WriteString("Not measured yet.\n")
			continue
		}
		fmt.Fprintf(&b, "%s, %s, version %s, %.0f s.\n\n", m.Date, m.Machine, m.Version, m.Seconds)
		m.table(&b)
		for _, c := range charts {
			if _, ok := r.svg(c); ok && c.suite == s.id {
				fmt.Fprintf(&b, "\n![%s](images/%s)\n", c.title, filepath.Base(c.path()))
			}
		}
	}
	return b.Bytes()
}

// table writes the rows, next to the rows of the other binary if one was measured.
func (m measured) table(b *bytes.Buffer) {
	if m.Against == nil {
		b.WriteString("| what | measured | goal |\n|---|---:|---|\n")
	} else {
		fmt.Fprintf(b, "| what | %s | measured | goal |\n|---|---:|---:|---|\n", m.Against.Version)
	}
	for i, row := range m.Rows {
		fmt.Fprintf(b, "| %s ", row.Name)
		if m.Against != nil {
			fmt.Fprintf(b, "| %s%s ", number(m.Against.Rows[i].Value), unit(row.Unit))
		}
		fmt.Fprintf(b, "| %s%s | %s |\n", number(row.Value), unit(row.Unit), row.Goal)
	}
}

// number formats a value with three significant digits, and whole numbers in
// full.
func number(v float64) string {
	if v == math.Trunc(v) || math.Abs(v) >= 1000 {
		return strconv.FormatFloat(v, 'f', 0, 64)
	}
	return strconv.FormatFloat(v, 'g', 3, 64)
}

func unit(u string) string {
	if u == "" || u == "%" {
		return u
	}
	return " " + u
}
