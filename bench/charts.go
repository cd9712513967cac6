package main

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"path/filepath"
)

// imagesDir has the pictures of the page.
const imagesDir = "docs/images"

// chart compares figures as horizontal bars.
type chart struct {
	// suite is the section of the page that shows the chart.
	suite, id, title string
	bars             []bar
}

// bar is one measured figure: a row of a suite, by its position.
type bar struct {
	label, suite string
	row          int
	ours         bool // RedFlag measured, not what it is compared with
}

var charts = []chart{
	{suite: "month", id: "month", title: "Traffic of a shop with four machines in a month", bars: []bar{
		{"RedFlag", "month", 5, true},
		{"RedFlag, metered", "month", 11, true},
		{"caches in the shop", "month", 17, false},
		{"each machine for itself", "month", 23, false},
	}},
	{suite: "sites", id: "sites", title: "Copies of a payload over the link of a site", bars: []bar{
		{"RedFlag, 4 machines", "sites", 1, true},
		{"RedFlag, 8 machines", "sites", 11, true},
		{"one HTTP server, 4 machines", "sites", 4, false},
		{"one HTTP server, 8 machines", "sites", 14, false},
	}},
	{suite: "swarm", id: "makespan", title: "Time until all 16 agents have 64 MiB, as a multiple of the physical limit", bars: []bar{
		{"RedFlag, even links", "swarm", 0, true},
		{"RedFlag, mixed links", "swarm", 4, true},
		{"one HTTP server", "swarm", 3, false},
	}},
	{suite: "packages", id: "packages-time", title: "Time until eight machines have 25 packages", bars: []bar{
		{"RedFlag", "packages", 0, true}, {"apt-cacher-ng", "packages", 2, false}, {"each machine by itself", "packages", 4, false},
	}},
	{suite: "packages", id: "packages-wan", title: "Copies of the packages over the WAN", bars: []bar{
		{"RedFlag", "packages", 1, true}, {"apt-cacher-ng", "packages", 3, false}, {"each machine by itself", "packages", 5, false},
	}},
	{suite: "consensus", id: "consensus", title: "Reports committed per second, three nodes", bars: []bar{
		{"RedFlag's queue", "consensus", 1, true}, {"plain hashicorp/raft", "consensus", 0, false},
	}},
}

func (c chart) path() string { return filepath.Join(imagesDir, "bench-"+c.id+".svg") }

// The picture follows the colours of the reader's system, because pages have a light and a dark
// mode.
const chartStyle = `<style>
text{fill:#1f2328;font:14px system-ui,sans-serif}.title{font-weight:600}.ours{fill:#c62828}.other{fill:#8c959f}
@media(prefers-color-scheme:dark){text{fill:#e6edf3}.ours{fill:#ff6b60}.other{fill:#7d8590}}
</style>`

const (
	chartWidth = 720
	labelWidth = 210
	valueWidth = 125 // right of the longest bar
	barStep    = 28
	barHeight  = 18
	chartTop   = 40
)

// svg draws the chart. ok is false if a figure has not been measured.
func (r results) svg(c chart) (picture []byte, ok bool) {
	values, longest := make([]string, len(c.bars)), 0.0
	lengths := make([]float64, len(c.bars))
	for i, b := range c.bars {
		rows := r.Suites[b.suite].Rows
		if b.row >= len(rows) {
			return nil, false
		}
		values[i], lengths[i] = figure(rows[b.row]), rows[b.row].Value
		longest = max(longest, lengths[i])
	}
	var out bytes.Buffer
	fmt.Fprintf(&out, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%d" role="img" aria-labelledby="t">`+"\n%s\n",
		chartWidth, chartTop+len(c.bars)*barStep, chartWidth, chartStyle)
	fmt.Fprintf(&out, `<title id="t">%s</title><text class="title" y="18">%[1]s</text>`+"\n", escaped(c.title))
	for i, b := range c.bars {
		class, y := "other", chartTop+i*barStep
		if b.ours {
			class = "ours"
		}
		width := max(lengths[i]/longest*(chartWidth-labelWidth-valueWidth), 1)
		fmt.Fprintf(&out, `<text x="%d" y="%d" text-anchor="end">%s</text>`, labelWidth-10, y+14, escaped(b.label))
		fmt.Fprintf(&out, `<rect class="%s" x="%d" y="%d" width="%.1f" height="%d" rx="2"/>`, class, labelWidth, y, width, barHeight)
		fmt.Fprintf(&out, `<text x="%.1f" y="%d">%s</text>`+"\n", labelWidth+width+8, y+14, escaped(values[i]))
	}
	out.WriteString("</svg>\n")
	return out.Bytes(), true
}

func escaped(s string) string {
	var b bytes.Buffer
	_ = xml.EscapeText(&b, []byte(s)) // a buffer takes everything
	return b.String()
}
