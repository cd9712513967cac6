package rollouts

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/wire/waits"
)

// termFlags are the flags that say when machines fetch, and when they may change.
type termFlags struct {
	fetchAhead, keepEarlier, urgent bool
	downloadEarly                   bool
	fetchWindows                    []string
	perSite                         int
	perLabel                        map[string]int
	overrideHolds                   time.Duration
}

func (t *termFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&t.fetchAhead, "fetch-ahead", false, "download now, and install in the maintenance window, even if the machine is offline then; the machines of a site take no turns, unless you add --per-site")
	f.BoolVar(&t.downloadEarly, "download-early", true, "download as soon as a machine's wave opens, and install in the maintenance window if a node allows it then; with --download-early=false, machines download only in their windows")
	f.StringArrayVar(&t.fetchWindows, "fetch-window", nil, `when to download ahead, such as "daily 00:00-06:00 Europe/Berlin"; implies --fetch-ahead; may be repeated`)
	f.BoolVar(&t.keepEarlier, "keep-earlier", false, "do not cancel pending installs of earlier versions; by default, this rollout replaces them")
	f.BoolVar(&t.urgent, "urgent", false, "ignore the setting maintenance.freeze and the sites' monthly data caps, and pause other downloads on each machine; maintenance windows and holds still apply")
	f.IntVar(&t.perSite, "per-site", 0, "concurrency limit: how many machines of a site may be updating or in their --soak time at once; if one of them fails or stops responding, the rest of that site waits; 0 for no limit (default: half of the site, but at least one machine, each until a minute after its checks have passed; a rollback uses the limit of the rollout that it undoes)")
	f.StringToIntVar(&t.perLabel, "per-label", nil, "like --per-site, but for each group of machines with the same value of a label, as KEY=N; pair=1 updates one machine of each pair at a time; may be repeated")
	f.DurationVar(&t.overrideHolds, "override-holds-after", 0, "once the rollout is this old, such as 3d, update even the machines that an application or administrator has put on hold (default: never)")
}

func (t *termFlags) fill(plan *api.Plan, readWindows cli.WindowReader) (err error) {
	plan.FetchAhead, plan.KeepEarlier, plan.Urgent = t.fetchAhead || len(t.fetchWindows) > 0, t.keepEarlier, t.urgent
	plan.PerSite, plan.PerLabel, plan.OverrideHoldsAfter = t.perSite, t.perLabel, api.Duration(t.overrideHolds)
	plan.FetchWindows, err = readWindows(t.fetchWindows)
	return err
}

// printTerms prints the terms of a rollout, and how many agents are ready.
func printTerms(out io.Writer, r *api.Rollout) {
	plan := &r.Plan
	for _, w := range plan.FetchWindows {
		fmt.Fprintf(out, "fetch window: %s\n", windowText(r, w))
	}
	if plan.NoEarlyDownload && !plan.FetchAhead && !r.IsOver() {
		fmt.Fprintln(out, "machines download only in their maintenance windows")
	}
	if r.Ready > 0 || (plan.FetchAhead && !r.IsOver()) {
		fmt.Fprintf(out, "ready to change: %d of %s (downloaded, and waiting to install)\n", r.Ready, cli.Counted(r.Agents, "agent"))
	}
	if plan.PerSite > 0 {
		fmt.Fprintf(out, "at a time: %d per site\n", plan.PerSite)
	}
	if plan.HalfSite && r.Agents > 1 {
		fmt.Fprintln(out, "at a time: half of each site")
	}
	for _, key := range slices.Sorted(maps.Keys(plan.PerLabel)) {
		fmt.Fprintf(out, "at a time: %d among the machines that have the same value of the label %s\n", plan.PerLabel[key], cli.Plain(key))
	}
	if plan.Urgent {
		fmt.Fprintln(out, "urgent")
	}
	if plan.IgnoreWindows {
		fmt.Fprintf(out, "ignores maintenance windows until %s\n", cli.Stamp(plan.IgnoreWindowsUntil))
	}
	if plan.AtOnce {
		fmt.Fprintln(out, "machines go back at once; a reboot waits for the maintenance window")
	}
	if plan.KeepEarlier {
		fmt.Fprintln(out, "this rollout does not cancel pending installs of earlier versions")
	}
	if plan.OverrideHoldsAfter > 0 {
		fmt.Fprintf(out, "overrides holds from %s\n", cli.Stamp(r.CreatedAt.Add(time.Duration(plan.OverrideHoldsAfter))))
	}
}

// windowText returns a window of a rollout, with its next opening while that matters.
func windowText(r *api.Rollout, w api.Window) string {
	if r.IsOver() {
		return w.String()
	}
	return strings.TrimPrefix(waits.Echo([]api.Window{w}, api.Settings{}, time.Now())[0], "window ")
}
