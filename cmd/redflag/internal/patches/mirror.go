package patches

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newMirrorCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "mirror",
		Short: "Show the nodes' package caches, and the data they have saved",
		Long: `Show the nodes' package caches, and how much data they have saved.

The nodes of a region fetch each package once, from the hosts in the setting
mirror.origins, and keep it for all machines of the region. The figures start
when a node starts. SAVED is what the machines would have fetched over the WAN
without the package cache. Below the table is what deltas have saved on the links of
the sites, and why machines have fetched files whole.`,
		Example: "  redflag mirror\n  redflag mirror origins\n  redflag mirror --json",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, "/v1/mirror", func(nodes []api.MirrorNode) error {
				return printMirror(cmd, nodes)
			})
		},
	}
	cli.AddClientFlags(cmd)
	cmd.PersistentFlags().Bool("json", false, "print JSON instead of a table")
	cmd.AddCommand(newMirrorOrigins(), newMirrorFetch(), newMirrorVerify())
	return cmd
}

func printMirror(cmd *cobra.Command, nodes []api.MirrorNode) error {
	var rows [][]string
	var largest []api.MirrorContent
	size := func(n int64) string { return api.Bytes(n).String() }
	var all api.MirrorUsage
	for _, n := range nodes {
		all.Add(n.Agents)
		received := n.Agents.FromPeers + n.Agents.FromNodes
		rows = append(rows, []string{
			n.Region, n.Node, strconv.Itoa(n.Contents), size(n.Bytes) + " of " + size(n.Quota), cli.Percent(n.Hits, n.Requests),
			size(n.WAN()), size(n.Agents.FromNodes), size(n.Agents.FromPeers), size(max(0, received-n.WAN())),
		})
		for _, c := range n.Largest {
			if !slices.ContainsFunc(largest, func(o api.MirrorContent) bool { return o.SHA256 == c.SHA256 }) {
				largest = append(largest, c)
			}
		}
	}
	if err := cli.PrintTable(cmd.OutOrStdout(), "No node answers.", []string{
		"REGION", "NODE", "CONTENTS", "DISK", "HITS", "FROM WAN", "AGENTS FROM NODE", "AGENTS FROM PEERS", "SAVED",
	}, rows); err != nil {
		return err
	}
	if all.Rebuilt > 0 {
		fmt.Fprintf(cmd.OutOrStdout(), "\ndeltas saved %s on %s\n", size(all.Saved), cli.Counted(int(all.Rebuilt), "file"))
	}
	if why := all.NoDelta.String(); why != "" {
		fmt.Fprintf(cmd.OutOrStdout(), "\nfetched without a delta: %s\n", why)
	}
	if len(largest) == 0 {
		return nil
	}
	slices.SortFunc(largest, func(a, b api.MirrorContent) int { return int(b.Bytes - a.Bytes) })
	fmt.Fprintln(cmd.OutOrStdout(), "\nlargest contents:")
	rows = nil
	for _, c := range largest[:min(len(largest), maxLargest)] {
		rows = append(rows, []string{cli.OrDash(c.Name), size(c.Bytes), cli.Ago(c.LastUse), c.SHA256})
	}
	return cli.PrintTable(cmd.OutOrStdout(), "", []string{"NAME", "SIZE", "LAST USE", "SHA-256"}, rows)
}

// maxLargest is the number of contents to list.
const maxLargest = 10

func newMirrorOrigins() *cobra.Command {
	var allow, remove []string
	var region string
	var all bool
	cmd := &cobra.Command{
		Use:   "origins",
		Short: "List the hosts from which machines install packages, and allow nodes to use them",
		Long: `List the hosts from which machines install packages, and allow nodes to use them.

Each machine reports the hosts of its repositories with a scan. Nodes fetch
only from hosts in the setting mirror.origins, which this command changes.
Packages from other hosts still reach the machines, but each machine fetches
them by itself.

The list is what machines have reported. So --allow-all leaves out IP addresses,
unless the setting already has a network that contains them: allow these one by one.

A host can be in your own network only if its address, or a network that contains it,
is allowed too, such as 10.20.0.0/16.`,
		Example: `  redflag mirror origins
  redflag mirror origins --allow deb.example.org,security.example.org
  redflag mirror origins --allow-all
  redflag mirror origins --remove deb.example.org --region ap-south`,
		Args: cli.ExactArgs(),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, _ []string) error {
			var uses []api.OriginUse
			list := func() error { return client.Do(cmd.Context(), http.MethodGet, "/v1/mirror/origins", nil, &uses) }
			if err := list(); err != nil {
				return err
			}
			if all {
				hosts, err := allowableHosts(cmd, client, uses)
				if err != nil {
					return err
				}
				allow = append(allow, hosts...)
			}
			if len(allow)+len(remove) > 0 {
				if err := changeOrigins(cmd, client, region, allow, remove); err != nil {
					return err
				}
				if err := list(); err != nil {
					return err
				}
			}
			uses = cli.FirstOf(cmd, uses)
			if cli.WantsJSON(cmd) {
				return cli.PrintJSON(cmd.OutOrStdout(), uses)
			}
			var rows [][]string
			for _, u := range uses {
				allowed := "no"
				if u.Allowed {
					allowed = "yes"
				}
				rows = append(rows, []string{u.Host, allowed, strconv.Itoa(u.Agents), strings.Join(u.Regions, ", ")})
			}
			return cli.PrintTable(cmd.OutOrStdout(), "No scan has found repositories yet.\n  next: to scan the machines, run: redflag patches scan",
				[]string{"HOST", "ALLOWED", "MACHINES", "REGIONS"}, rows)
		}),
	}
	f := cmd.Flags()
	f.StringSliceVar(&allow, "allow", nil, "let nodes fetch from these hosts (HOST or HOST:PORT) or private networks (such as 10.20.0.0/16)")
	f.BoolVar(&all, "allow-all", false, "allow every listed host; an IP address is skipped unless its network is already allowed")
	f.StringSliceVar(&remove, "remove", nil, "no longer allow these hosts")
	f.StringVar(&region, "region", "", "change the hosts for this region only")
	return cli.WithLimit(cmd)
}

// allowableHosts returns the hosts that --allow-all adds. Machines report these hosts, and a stolen machine
// could report an address in the nodes' network.
func allowableHosts(cmd *cobra.Command, client *api.Client, uses []api.OriginUse) (hosts []string, err error) {
	var view api.SettingsView
	if err := client.Do(cmd.Context(), http.MethodGet, "/v1/settings", nil, &view); err != nil {
		return nil, err
	}
	allowed, err := api.ParseOrigins(view.Get(api.SettingMirrorOrigins))
	if err != nil {
		return nil, err
	}
	for _, u := range uses {
		switch {
		case u.Allowed:
		case allowed.OpensAddress(u.Host):
			cli.Warn(cmd, "not allowed: "+cli.Plain(u.Host)+" is an IP address, so --allow-all has skipped it. A compromised machine could report a false address to make the nodes connect to your internal network", "if this address is one of your repositories, allow it with: redflag mirror origins --allow "+cli.Plain(u.Host))
		default:
			hosts = append(hosts, u.Host)
		}
	}
	return hosts, nil
}

// changeOrigins adds and removes entries of the setting mirror.origins on one layer.
func changeOrigins(cmd *cobra.Command, client *api.Client, region string, allow, remove []string) error {
	var view api.SettingsView
	if err := client.Do(cmd.Context(), http.MethodGet, "/v1/settings", nil, &view); err != nil {
		return err
	}
	var layer api.SettingsLayer
	if region != "" {
		var err error
		if layer, err = api.ParseSettingsLayer(string(api.LayerRegion) + ":" + region); err != nil {
			return err
		}
	}
	value := view.Get(api.SettingMirrorOrigins)
	for _, v := range view.Layers {
		if v.Key == api.SettingMirrorOrigins && v.Layer.String() == layer.String() {
			value = v.Value
		}
	}
	entries := strings.FieldsFunc(value, func(r rune) bool { return r == ',' || r == ' ' })
	entries = append(entries, allow...)
	slices.Sort(entries)
	entries = slices.DeleteFunc(slices.Compact(entries), func(e string) bool { return slices.Contains(remove, e) })
	change := api.SettingsChange{
		Layer: layer, IfVersion: view.Version,
		Values: map[api.SettingKey]string{api.SettingMirrorOrigins: strings.Join(entries, ",")},
	}
	if err := client.Do(api.WithCorrelation(cmd.Context(), ""), http.MethodPatch, "/v1/settings", change, nil); err != nil {
		return err
	}
	// The listing has only the hosts that scans have found.
	fmt.Fprintln(cmd.ErrOrStderr(), "nodes may fetch from:", cli.OrDash(cli.Plain(strings.Join(entries, ", "))))
	return nil
}

func newMirrorFetch() *cobra.Command {
	var region string
	cmd := &cobra.Command{
		Use:   "fetch URL",
		Short: "Fetch a package for a region before machines need it",
		Long: `Fetch a package for a region before machines need it.

A node of the region fetches the file from its upstream repository, whose host must be in the
setting mirror.origins. Afterwards the machines of the region get it from there.`,
		Example: "  redflag mirror fetch http://deb.example.org/pool/main/l/linux/linux-image.deb --region ap-south",
		Args:    cli.ExactArgs("URL"),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := cli.Connect(cmd)
			if err != nil {
				return err
			}
			ctx := api.WithCorrelation(cmd.Context(), "")
			for {
				var state api.MirrorFetch
				if err := client.Do(ctx, http.MethodPost, "/v1/mirror/fetch", api.MirrorFetchRequest{URL: args[0], Region: region}, &state); err != nil {
					return err
				}
				if state.Ready {
					if cli.WantsJSON(cmd) {
						return cli.PrintJSON(cmd.OutOrStdout(), state)
					}
					return cli.Printf(cmd, "node %s has the file: %s, SHA-256 %s\n", state.Node, api.Bytes(state.Size), state.SHA256)
				}
				if err := pause(cmd, 300*time.Millisecond); err != nil {
					return err
				}
			}
		},
	}
	cmd.Flags().StringVar(&region, "region", "", "region that needs the file (default: the region of the node that answers)")
	return cmd
}

// pause waits, or returns an error when the command is interrupted.
func pause(cmd *cobra.Command, d time.Duration) error {
	select {
	case <-cmd.Context().Done():
		return cmd.Context().Err()
	case <-time.After(d):
		return nil
	}
}

func newMirrorVerify() *cobra.Command {
	return &cobra.Command{
		Use:   "verify",
		Short: "Verify the files in the package caches of all nodes, and remove damaged ones",
		Long: `Verify the files in the package caches of all nodes, and remove damaged ones.

Machines are safe without this, because every copy is verified when it is used.
A node fetches a removed file again when a machine needs it. The exit code is
1 if there was damage.`,
		Example: "  redflag mirror verify",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := cli.Connect(cmd)
			if err != nil {
				return err
			}
			var checks []api.MirrorCheck
			method := http.MethodPost
			for len(checks) == 0 || slices.ContainsFunc(checks, func(c api.MirrorCheck) bool { return c.Running }) {
				if len(checks) > 0 {
					if err := pause(cmd, 500*time.Millisecond); err != nil {
						return err
					}
				}
				if err := client.Do(cmd.Context(), method, "/v1/mirror/check", nil, &checks); err != nil {
					return err
				}
				method = http.MethodGet
			}
			damaged := 0
			var rows [][]string
			for _, c := range checks {
				damaged += len(c.Damaged)
				rows = append(rows, []string{c.Node, strconv.Itoa(c.Checked), cli.OrDash(strings.Join(c.Damaged, " "))})
			}
			if cli.WantsJSON(cmd) {
				err = cli.PrintJSON(cmd.OutOrStdout(), checks)
			} else {
				err = cli.PrintTable(cmd.OutOrStdout(), "No node answers.", []string{"NODE", "CHECKED", "DAMAGED AND REMOVED"}, rows)
			}
			if err == nil && damaged > 0 {
				return cli.ExitWith(cli.ExitFailed)
			}
			return err
		},
	}
}
