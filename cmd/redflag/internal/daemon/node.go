package daemon

import (
	"context"
	"os"

	"github.com/spf13/cobra"

	"redflag/agent/cluster/identity"
	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/fleet"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/outbound"
	"redflag/node"
)

func newNodeCommand() *cobra.Command {
	var cfg node.Config
	cmd := &cobra.Command{
		Use:   "node",
		Short: "Install or run a node, a RedFlag server, on this host",
		Long: `Run a regional node.

Without --join the node creates a new cluster, with itself as the only member. It
needs no database, broker or cache. It writes operator.json to its data directory: the
credential for all other commands. Every other node joins with --join and the address of
any running node, and at its first start with a token: redflag token create --kind node
Later, start the first node with --join too, even if only with its own address: if it loses
its data, it then cannot create a second cluster. redflag node install-service does that for you.

To move a node to another region, restart it with another --region. It cannot return to default.

Agents and other nodes connect to --mesh-listen (mutual TLS 1.3). Operators connect to
--api-listen: plain HTTP on loopback, HTTPS on any other address.

With --plain-listen and the setting swarm.plain on, standard BitTorrent clients can
download payloads too. That port has no TLS and no authentication: anyone who reaches it
can download. redflag artifacts torrent writes the .torrent file that clients need.`,
		Example: `  redflag node --region eu-west --data-dir /var/lib/redflag-node --mesh-listen 10.0.0.5:7420
  REDFLAG_TOKEN=rf1.… redflag node --region us-east --data-dir /var/lib/redflag-node --mesh-listen 10.1.0.5:7420 --join 10.0.0.5:7420
  REDFLAG_TOKEN=rf1.… redflag node --region ap-south --data-dir /var/lib/redflag-node --mesh-listen 10.2.0.5:7420 --join 10.0.0.5:7420 --non-voter`,
		Args:        cli.ExactArgs(),
		Annotations: map[string]string{cli.HasLog: ""},
		RunE: func(cmd *cobra.Command, _ []string) error {
			relaxTimers()
			allowHugePages := avoidHugePages()
			cfg.Version, cfg.Machine = cmd.Root().Version, identity.MachineID()
			cfg.LogOutput = telemetry.NewOutput(os.Stderr)
			cfg.Logger = telemetry.NewLogger("node", cfg.LogOutput, cfg.Debug, telemetry.KeyNode, cfg.ID, telemetry.KeyRegion, cfg.Region)
			outbound.PrepareProxies(func(text string) { cfg.Logger.Warn("misleading configuration", "warning", text) })
			n, err := node.New(cfg)
			if err != nil {
				return err
			}
			ctx, stop := context.WithCancel(cmd.Context())
			defer stop()
			go whenRushed(ctx, heapBytes, heapGoal, awaitCollection, allowHugePages)
			go whenQuiet(ctx, heapBytes, func() {
				avoidHugePages()
				returnMemory()
				if heapGoal() < largeHeap { // a large heap keeps its huge pages for the next rush
					splitHugePages()
				}
			})
			return n.Run(ctx)
		},
	}
	cmd.AddCommand(newNodeService(&cfg), newNodeValidate(&cfg), newNodeRecoverCommand())
	addNodeFlags(cmd, &cfg)
	return cmd
}

func addNodeFlags(cmd *cobra.Command, cfg *node.Config) {
	d := node.Defaults()
	f := cmd.PersistentFlags()
	f.StringVar(&cfg.ID, "id", d.ID, "ID of this node in the cluster")
	f.StringVar(&cfg.Region, "region", d.Region, "region that this node serves")
	f.StringVar(&cfg.DataDir, "data-dir", d.DataDir, "directory for identity, replicated state, payloads and logs")
	f.StringVar(&cfg.MeshListen, "mesh-listen", d.MeshListen, "host:port for agents and nodes; port 0 picks a free port")
	f.StringVar(&cfg.MeshAdvertise, "mesh-advertise", "", "host:port that agents and other nodes use to reach this node (default: the value of --mesh-listen)")
	f.StringVar(&cfg.APIListen, "api-listen", d.APIListen, "host:port for operators")
	f.StringVar(&cfg.APICert, "api-cert", "", "PEM certificate for --api-listen (default: one that the cluster's CA issues)")
	f.StringVar(&cfg.APIKey, "api-key", "", "PEM key of --api-cert")
	f.StringVar(&cfg.PlainListen, "plain-listen", "", "host:port for standard BitTorrent clients, without TLS or authentication; closed unless the setting swarm.plain is on")
	f.StringSliceVar(&cfg.APINames, "api-name", nil, "host name of a reverse proxy in front of this node's API, if --api-listen is a loopback address; may be repeated")
	f.StringSliceVar(&cfg.Join, "join", nil, "mesh host:port of a running node; may be repeated")
	f.StringVar(&cfg.JoinToken, "token", "", "enrolment token of kind node; required for the first start with --join; with -, install-service reads it from standard input")
	f.BoolVar(&cfg.NonVoter, "non-voter", false, "replicate the state and answer polls, but do not vote: for metered links, and regions far from the voters")
	f.StringVar(&cfg.Network, "network", d.Network, "network between the nodes: lan (timeouts of 1s) or wan (3s, for round trips up to 300ms)")
	f.DurationVar(&cfg.RaftTimeout, "raft-timeout", 0, "heartbeat and election timeout, overrides --network; use ten times the largest round trip between voters")
	f.StringVar(&cfg.OTLPHeaders, "otlp-headers", "", "file with HTTP headers, one per line, for the OpenTelemetry collector in the setting otlp.endpoint; only the file's owner may have access to the file")
	f.StringVar(&cfg.OTLPCA, "otlp-ca", "", "PEM file with the CAs to trust for the OpenTelemetry collector (default: the system's CAs)")
	f.BoolVar(&cfg.Debug, "debug", false, "write debug logs, regardless of the cluster's debug setting")
}

func newNodeValidate(cfg *node.Config) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "validate",
		Short: "Check the configuration of a node without starting it; exit code 0 ok, 1 warn, 2 critical",
		Long: `Check the configuration of a node without starting it.

This takes the flags of redflag node and changes nothing. It also finds a configuration
that contradicts the cluster's settings, which would make the node refuse to vote.`,
		Example: "  redflag node validate --config /etc/redflag/node.yaml",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg.Version = cmd.Root().Version
			h := api.Health{Node: cfg.ID, Region: cfg.Region, Status: api.StatusOK, Checks: node.ValidateConfig(cmd.Context(), *cfg)}
			for _, c := range h.Checks {
				h.Status = h.Status.Worse(c.Status)
			}
			if err := fleet.ShowHealth(cmd, []api.Health{h}, true); err != nil {
				return err
			}
			return fleet.HealthExit([]api.Health{h})
		},
	}
	cli.AddJSONFlag(cmd)
	return cmd
}
