package rollouts

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// RegionScreen shows a rollout: on a terminal one line per region, redrawn in place,
// and elsewhere one line for each change of the counts.
type RegionScreen struct {
	out   io.Writer
	live  bool
	lines int
	last  string

	forecast string // when the agents have the payload; empty if that is not known
	said     string // the last forecast that was printed, unless live
	waiting  string // likewise what the rollout was waiting for
}

// NewRegionScreen returns a RegionScreen that writes to out.
func NewRegionScreen(out io.Writer) *RegionScreen {
	out = cli.Raw(out)
	file, isFile := out.(*os.File)
	return &RegionScreen{out: out, live: isFile && cli.IsTerminal(file)}
}

// Draw shows the current state of a rollout.
func (s *RegionScreen) Draw(r api.Rollout) {
	if !s.live {
		if s.forecast != "" && s.forecast != s.said {
			s.said = s.forecast
			fmt.Fprintln(s.out, cli.Plain(s.forecast))
		}
		if r.Waiting != s.waiting && r.Waiting != "" {
			fmt.Fprintf(s.out, "waiting for %s\n", cli.Plain(r.Waiting))
		}
		s.waiting = r.Waiting
		if now := countText(r); now != s.last {
			s.last = now
			fmt.Fprintf(s.out, "%s: %s; from peers %s, from nodes %s\n", cmp.Or(r.Artifact, string(r.Kind)), now, api.Bytes(r.Transfer.FromPeers), cli.FromNodes(r.Transfer))
		}
		return
	}
	if s.lines > 0 {
		fmt.Fprintf(s.out, "\x1b[%dA", s.lines)
	}
	s.lines = len(r.Regions) + 2
	for _, region := range r.Regions {
		fmt.Fprintf(s.out, "\r\x1b[K%s\n", cli.Plain(regionLine(region)))
	}
	waiting := ""
	if r.Waiting != "" {
		waiting = "waiting for " + cli.Clipped(cli.Plain(r.Waiting))
	}
	for _, line := range []string{s.forecast, waiting} {
		fmt.Fprintf(s.out, "\r\x1b[K%s\n", cli.Plain(line))
	}
}

func regionLine(r api.RegionCounts) string {
	agents, finished := 0, 0
	for state, n := range r.Counts {
		agents += n
		if state.Terminal() {
			finished += n
		}
	}
	var parts []string
	for _, s := range api.States {
		if n := r.Counts[s]; n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, cli.StateText(s)))
		}
	}
	done, total := r.Transfer.Done, r.Transfer.Total
	if total > 0 && agents > 0 { // extrapolate to agents that have not started yet
		started := agents - r.Counts[api.StatePending] - r.Counts[api.StateLeased]
		if started > 0 {
			total = total / int64(started) * int64(agents)
		}
	}
	if finished == agents {
		done, total = 1, 1
	}
	return fmt.Sprintf("%-12s %s %d of %d  %s; from peers %s, from nodes %s", r.Region, cli.Cells(done, total), finished, agents,
		strings.Join(parts, ", "), api.Bytes(r.Transfer.FromPeers), cli.FromNodes(r.Transfer))
}
