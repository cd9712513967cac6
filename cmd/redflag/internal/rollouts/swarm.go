package rollouts

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newSwarmCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "swarm",
		Short:   "Show the peer-to-peer downloads: who sends what to whom",
		Example: "  redflag swarm\n  redflag swarm show r-01K9 --watch",
	}
	cli.AddClientFlags(cmd)
	cmd.PersistentFlags().Bool("json", false, "print JSON instead of text")
	cmd.AddCommand(newSwarmListCommand(), newSwarmShowCommand())
	return cmd
}

func newSwarmShowCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show ROLLOUT",
		Short: "Show the swarm that distributes the payload of a rollout",
		Long: `Show the swarm that distributes the payload of a rollout, or its deltas. The name of an
artifact means its latest rollout.

The figures are from each agent's last poll. Received bytes are payload bytes by source:
SITE for agents of the same site, REGION for other agents of the region, NODES for nodes of
the region, WAN for other regions, and HTTPS for ranges that a node served directly because
the swarm was too slow. In JSON, the makespan is the download time of the slowest agent. The bound is
the shortest makespan that the rate limits allow; without limits there is none.

A site is a place whose machines share one link, such as a shop: agents with the same label
site, or that connect from the same network. However many machines it has, one copy of a payload
should come down its link, and none go up. Where more than 1.3 copies came down, a warning says
why.

While agents download, the forecast says when the last of them will have the payload, and
which rate limits or links determine that. It follows from the rates and limits of the last polls.`,
		Example: "  redflag swarm show r-01K9\n  redflag swarm show r-01K9 --watch\n  redflag swarm show r-01K9 --json",
		Args:    cli.ExactArgs("ROLLOUT"),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, args []string) error {
			watch, _ := cmd.Flags().GetBool("watch")
			return showSwarm(cmd, client, latestRolloutOf(cmd, client, args[0]), watch)
		}),
	}
	cmd.Flags().Bool("watch", false, "refresh until every agent of the rollout has the payload")
	return cmd
}

// latestRolloutOf returns the ID of the latest install rollout of the named artifact. It returns name
// unchanged if there is no such rollout, or if name is itself the ID of a rollout.
func latestRolloutOf(cmd *cobra.Command, client *api.Client, name string) string {
	if err := client.Do(cmd.Context(), http.MethodGet, "/v1/rollouts/"+url.PathEscape(name), nil, nil); api.CodeOf(err) != api.CodeNotFound {
		return name
	}
	rollouts, _ := api.List[api.Rollout](cmd.Context(), client, "/v1/rollouts", url.Values{}, cli.MaxCompletions)
	for _, r := range rollouts { // the newest first
		if r.Artifact == name && r.Kind == api.KindInstall {
			return r.ID
		}
	}
	return name
}

// showSwarm prints a swarm once. With watch it repeats that every second until all
// agents are complete; on a terminal it clears the screen first.
func showSwarm(cmd *cobra.Command, client *api.Client, id string, watch bool) error {
	out := cmd.OutOrStdout()
	live := watch && cli.Raw(out) == os.Stdout && cli.IsTerminal(os.Stdout)
	for {
		var s api.Swarm
		if err := client.Do(cmd.Context(), http.MethodGet, "/v1/rollouts/"+url.PathEscape(id)+"/swarm", nil, &s); err != nil {
			return err
		}
		if live {
			fmt.Fprint(os.Stdout, "\x1b[H\x1b[2J")
		}
		if cli.WantsJSON(cmd) {
			if err := cli.PrintJSON(out, s); err != nil {
				return err
			}
		} else if err := printSwarm(out, &s); err != nil {
			return err
		}
		if !watch || completeAgents(&s) >= s.Agents {
			return nil
		}
		select {
		case <-cmd.Context().Done():
			return cmd.Context().Err()
		case <-time.After(time.Second):
		}
	}
}

// completeAgents counts the agents that have the whole payload. Agents of other rollouts can
// be in the same swarm.
func completeAgents(s *api.Swarm) int {
	n := 0
	for _, m := range s.Members {
		if !m.Node && m.Complete() {
			n++
		}
	}
	return min(n, s.Agents)
}

func printSwarm(out io.Writer, s *api.Swarm) error {
	fmt.Fprintf(out, "%s  %s %s, %s; %d of %d agents have the payload\n", s.RolloutID, s.Artifact, s.Version, api.Bytes(s.Length), completeAgents(s), s.Agents)
	var rows [][]string
	for _, m := range s.Members {
		kind := "agent"
		if m.Node {
			kind = "node"
		}
		by := m.BySource()
		rows = append(rows, []string{
			m.ID, kind, m.Region, cli.Cells(m.Transfer.Done, m.Transfer.Total),
			api.Bytes(by.Site).String(), api.Bytes(by.Region).String(), api.Bytes(by.Node).String(), api.Bytes(by.OtherRegions).String(), api.Bytes(by.HTTPS).String(),
			api.Bytes(m.Transfer.ToPeers).String(), api.Bytes(m.Wasted + m.Corrupt).String(), fmt.Sprint(m.Peers),
			rateText(m.Download), rateText(m.Upload),
		})
	}
	if err := cli.PrintTable(out, "No node or agent has reported on this payload yet.", []string{
		"MEMBER", "KIND", "IN REGION", "PROGRESS", "SITE", "REGION", "NODES", "WAN", "HTTPS", "SENT", "WASTED", "PEERS", "DOWNLOAD", "UPLOAD",
	}, rows); err != nil || len(rows) == 0 {
		return err
	}
	fmt.Fprintf(out, "\nreceived by agents: %s\nnodes sent %.2f copies of the payload; download time of the slowest agent: %s%s\n", shares(s.Bytes), s.NodeCopies, cli.Span(s.Makespan), boundText(s))
	if f := s.Forecast; f != nil {
		fmt.Fprintln(out, f.Summary)
	}
	if err := printSites(out, s.Sites); err != nil {
		return err
	}
	printTransfers(out, s)
	return nil
}

func shares(b api.SwarmBytes) string {
	sum := max(1, b.Site+b.Region+b.Node+b.OtherRegions+b.HTTPS)
	var parts []string
	for _, p := range []struct {
		name string
		n    int64
	}{
		{"same site", b.Site},
		{"same region", b.Region},
		{"nodes", b.Node},
		{"other regions", b.OtherRegions},
		{"HTTPS fallback", b.HTTPS},
		{"duplicate", b.Wasted},
		{"corrupt", b.Corrupt},
	} {
		parts = append(parts, p.name+" "+cli.Percent(p.n, sum))
	}
	return strings.Join(parts, ", ")
}

func boundText(s *api.Swarm) string {
	if s.Bound <= 0 {
		return "; the shortest possible time is not calculated, because no rate limits are set"
	}
	return fmt.Sprintf(", %.2[2]f times the shortest time that the rate limits allow (%[1]s)", cli.Span(s.Bound), float64(s.Makespan)/float64(s.Bound))
}

// rateText renders "1.2mbit, 60 % of 2mbit".
func rateText(r api.SwarmRate) string {
	if r.Cap == api.Unlimited {
		return cli.RateOf(r.Now)
	}
	if r.Now <= 0 {
		return "0 % of " + cli.RateOf(r.Cap)
	}
	return fmt.Sprintf("%s, %s of %s", cli.RateOf(r.Now), cli.Percent(int64(r.Now), int64(r.Cap)), cli.RateOf(r.Cap))
}

// maxTransfers is the number of transfers to list.
const maxTransfers = 20

// printTransfers lists the pairs of members that transferred most.
func printTransfers(out io.Writer, s *api.Swarm) {
	type transfer struct {
		from, to string
		bytes    int64
	}
	var transfers []transfer
	for _, m := range s.Members {
		for _, src := range m.Sources {
			transfers = append(transfers, transfer{src.ID, m.ID, src.Bytes})
		}
	}
	slices.SortFunc(transfers, func(a, b transfer) int { return int(b.bytes - a.bytes) })
	if len(transfers) > 0 {
		fmt.Fprintln(out, "\nlargest transfers:")
	}
	for _, g := range transfers[:min(len(transfers), maxTransfers)] {
		fmt.Fprintf(out, "  %s -> %s  %s\n", g.from, g.to, api.Bytes(g.bytes))
	}
}
