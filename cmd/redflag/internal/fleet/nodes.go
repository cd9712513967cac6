package fleet

import (
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
)

func newNodesCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "nodes",
		Short:   "List and remove nodes",
		Example: "  redflag nodes --json",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.ShowList(cmd, "/v1/nodes", func(nodes []api.Node) error {
				rows := make([][]string, 0, len(nodes))
				for _, n := range nodes {
					rows = append(rows, []string{n.ID, n.Region, nodeRole(n), aliveText(n.Alive), n.MeshAddr, fmt.Sprintf("%d %%", n.Load), roundTrip(n), cli.OrDash(n.Version)})
				}
				return cli.PrintTable(cmd.OutOrStdout(), "No nodes.", []string{"NODE", "REGION", "ROLE", "STATE", "MESH", "LOAD", "RTT", "VERSION"}, rows)
			})
		},
	}
	cli.WithLimit(cmd)
	cli.AddClientFlags(cmd)
	cli.AddJSONFlag(cmd)
	cmd.AddCommand(newNodesRemove())
	return cmd
}

func newNodesRemove() *cobra.Command {
	var stolen bool
	var since string
	cmd := &cobra.Command{
		Use:   "remove ID",
		Short: "Remove a stopped or stolen node from the cluster",
		Long: `Remove a stopped or stolen node from the cluster.

With --stolen the node can still be running. The command then replaces every key that the
node could decrypt: the sealing key, the online key (this needs the root keys) and the CA.
At the end it lists what the thief may have created, changed or read, with the command that
revokes each. You can interrupt it and run it again: it continues where it stopped.`,
		Example: "  redflag nodes remove us-2\n  redflag nodes remove us-2 --stolen --since 48h",
		Args:    cli.ExactArgs("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			at, err := keys.ParseSince(since)
			if err != nil {
				return err
			}
			client, err := cli.Connect(cmd)
			if err != nil {
				return err
			}
			if stolen {
				return keys.RemoveStolen(cmd, client, args[0], at)
			}
			if err := client.Do(cmd.Context(), http.MethodDelete, "/v1/nodes/"+url.PathEscape(args[0]), nil, nil); err != nil {
				return err
			}
			return cli.Printf(cmd, "node %s is removed; to join again it needs a new token, and a data directory without the directories cluster and identity\n", args[0])
		},
	}
	f := cmd.Flags()
	f.BoolVar(&stolen, "stolen", false, "remove the node even if it is running, and replace all keys that it had")
	f.StringVar(&since, "since", "", "earliest time at which the thief may have had the node: a duration such as 48h, or a time such as 2026-03-01 (default now)")
	f.String("keys", keys.DefaultDir(), "directory of the signing keys; with --stolen it must contain a root key, to sign the cluster's new online key")
	keys.AddPassphraseFlags(cmd)
	return cmd
}

func nodeRole(n api.Node) string {
	switch {
	case n.Leader:
		return "leader"
	case n.Voter:
		return "voter"
	case n.NonVoter:
		return "non-voter"
	}
	return "joining"
}

// roundTrip renders the estimated round trip from the node that answered.
func roundTrip(n api.Node) string {
	if n.RTT <= 0 {
		return "-"
	}
	return cli.Span(n.RTT)
}

func aliveText(alive bool) string {
	if alive {
		return "alive"
	}
	return "silent"
}
