package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/node"
	"redflag/node/identity"
	"redflag/node/snapshots"
	"redflag/packaging"
)

const readNodeLog = "look for the cause in the node's log: sudo journalctl -u redflag-node"

func newNodeService(cfg *node.Config) *cobra.Command {
	return &cobra.Command{
		Use:   "install-service",
		Short: "Run a node as a service on this server, with a daily backup",
		Long: `Run a node as a service on this server, with a daily backup.

Give the name under which machines reach this server in --mesh-advertise; the port is optional.
The command checks the name and the ports, writes its flags to /etc/redflag/node.yaml, and starts
the node with systemd. A new node listens on all addresses, on ports 7420 and 7421.

The first node prints a line for redflag keys init --credential - on standard output. Treat that
line as a password until you have used it. The daily backup in /var/backups/redflag begins then.

A further node needs --join with the name of a running node, and a token from redflag token create
--kind node. The command fails unless that node can connect to this one. It does not store the token.

You can repeat the command, for example with another --region. It keeps the other values of the file,
and restarts the node only if the file changes. A node that has lost its data creates no new cluster,
unless you pass --join "".`,
		Example: `  redflag node install-service --mesh-advertise eu1.example.org
  redflag node install-service --mesh-advertise us1.example.org --region us-east --join eu1.example.org --token -`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error { return installNode(cmd, cfg) },
	}
}

func installNode(cmd *cobra.Command, cfg *node.Config) error {
	if cmd.Flags().Changed("data-dir") && cfg.DataDir != serviceDataDir {
		return cli.Usagef("--data-dir cannot be changed: the service keeps its data in %s\n  next: leave out --data-dir", serviceDataDir)
	}
	if err := mayInstallService("node"); err != nil {
		return err
	}
	dataDir := serviceState()
	before, _ := identity.ReadRuntime(dataDir) // a node that has never run has none
	values, err := nodeValues(cmd, cfg, serviceConfig, before.ID == "")
	if err != nil {
		return err
	}
	if slices.Equal(cfg.Join, []string{before.Mesh}) { // see forbidSecondCluster
		cfg.Join = []string{cfg.MeshAdvertise}
		values["join"] = cfg.Join
	}
	if cfg.JoinToken == "-" {
		cfg.JoinToken, err = readToken(cmd)
		if err != nil {
			return err
		}
	}
	cfg.DataDir = dataDir
	cfg.Version = cmd.Root().Version
	if err := checkNode(cmd, cfg); err != nil {
		return err
	}
	line, err := setUpNode(cmd, cfg, values)
	if err != nil {
		return err
	}
	if before.ID == cfg.ID && before.Region != cfg.Region {
		fmt.Fprintf(cmd.ErrOrStderr(), regionChanged, cfg.ID, before.Region, cfg.Region)
	}
	return printRunning(cmd, cfg, line)
}

// setUpNode starts the node and its daily backup. It returns the line with the first credential if that still works.
func setUpNode(cmd *cobra.Command, cfg *node.Config, values map[string]any) (line string, err error) {
	ctx := cmd.Context()
	if err := ensureUnits(ctx); err != nil {
		return "", err
	}
	if err := joinCluster(cmd, *cfg); err != nil {
		return "", err
	}
	if _, joinGiven := values["join"]; joinGiven || isEnrolled(cfg.DataDir) {
		if err := removeToken(serviceEnv); err != nil {
			return "", err
		}
	}
	if err := startNode(ctx, values); err != nil {
		return "", err
	}
	line, err = awaitStart(ctx, cfg)
	if err != nil {
		return "", err
	}
	if err := forbidSecondCluster(cfg); err != nil {
		return "", err
	}
	return line, startDailyBackup(ctx)
}

// printRunning says what to do next. line is the result of setUpNode.
func printRunning(cmd *cobra.Command, cfg *node.Config, line string) error {
	out := cmd.ErrOrStderr()
	backup := "A daily backup"
	if line != "" {
		backup = "Once you have created your signing keys, a daily backup"
	}
	fmt.Fprintf(out, nodeRunning, cfg.ID, serviceConfig, portOf(cfg.MeshAdvertise), portOf(cfg.APIListen), backup, backupDir, backupPassphrase)
	if line == "" {
		fmt.Fprintln(out, "  next, on the computer with your keys: redflag status")
		return nil
	}
	fmt.Fprint(out, pasteHelp)
	_, err := fmt.Fprintln(cmd.OutOrStdout(), line)
	return err
}

const nodeRunning = `Node %s is running, with the configuration in %s.
In your firewall, open port %s/tcp for the machines, and %s/tcp for your own computer.
%s goes to %s. Keep a copy of %s, which you need to restore a backup.
`

const regionChanged = `Node %[1]s has moved from the region %[2]s to %[3]s. The machines and settings of %[2]s have not moved.
  next, on your own computer, to move the machines: redflag agents move --select region:%[2]s %[3]s
`

const pasteHelp = `  next, on your own computer and not here: redflag keys init --credential -
Paste the credential below when that command asks. Until then, guard the credential like the admin's password:

`

// nodeValues completes cfg from the service's file and with the defaults of a server, and returns the values to write to that
// file. Only a new node gets the defaults, so that no port of an existing one is opened unasked.
func nodeValues(cmd *cobra.Command, cfg *node.Config, file string, isNew bool) (map[string]any, error) {
	flags := cmd.Flags()
	var names []string
	flags.Visit(func(f *pflag.Flag) { names = append(names, f.Name) })
	if exists(file) {
		if err := flags.Set("config", file); err != nil {
			return nil, err
		}
		if err := cli.ApplyConfig(cmd); err != nil {
			return nil, err
		}
	}
	if cfg.MeshAdvertise == "" || strings.Contains(cfg.MeshAdvertise, "/") {
		return nil, cli.Usagef("--mesh-advertise must be set to the name that machines use to reach this server\n  next: pass the server's DNS name or IP address, for example --mesh-advertise eu1.example.org")
	}
	cfg.MeshAdvertise = withPort(cfg.MeshAdvertise, portOf(cfg.MeshListen))
	for i, addr := range cfg.Join {
		cfg.Join[i] = withPort(addr, portOf(node.Defaults().MeshListen))
	}
	if isNew && !flags.Changed("mesh-listen") {
		cfg.MeshListen = net.JoinHostPort("0.0.0.0", portOf(cfg.MeshAdvertise))
	}
	if isNew && !flags.Changed("api-listen") {
		cfg.APIListen = net.JoinHostPort("0.0.0.0", portOf(cfg.APIListen))
	}
	if isNew { // with its ID in the file, the node survives a change of the host name
		names = append(names, "id", "region", "mesh-advertise", "mesh-listen", "api-listen")
	}
	values := map[string]any{}
	for _, name := range names {
		if slices.Contains([]string{"config", "data-dir", "token"}, name) {
			continue
		}
		value := flags.Lookup(name).Value
		values[name] = value.String()
		if list, ok := value.(pflag.SliceValue); ok {
			values[name] = list.GetSlice()
		}
	}
	return values, nil
}

// withPort adds a port to an address that has none.
func withPort(addr, port string) string {
	if portOf(addr) != "" {
		return addr
	}
	return net.JoinHostPort(strings.Trim(addr, "[]"), port)
}

// portOf returns the port of host:port, or "".
func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}

// checkNode refuses a configuration with which the service could not start, or would not be in the cluster of --join.
func checkNode(cmd *cobra.Command, cfg *node.Config) error {
	running := systemctl(cmd.Context(), "is-active", packaging.NodeUnit) == nil
	for _, c := range node.ValidateConfig(cmd.Context(), *cfg) {
		portInUse := c.Status == api.StatusWarn && strings.HasSuffix(c.Name, " port") && !running
		otherCluster := c.Status == api.StatusWarn && c.Name == node.ClusterCheck
		if c.Status == api.StatusCritical || portInUse || otherCluster {
			return api.Errorf(api.CodeInvalid, "%s: %s", c.Name, c.Detail).WithHint("%s", c.Advice)
		}
		if c.Name == node.ClusterCheck && c.Advice != "" {
			cli.Warn(cmd, c.Detail, c.Advice)
		}
	}
	host, _, _ := net.SplitHostPort(cfg.MeshAdvertise)
	const correct = "repeat this command with the right name in --mesh-advertise"
	switch {
	case strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback():
		cli.Warn(cmd, "the installation continues, but other computers cannot reach "+host+", because it is a loopback address", correct)
	case !cli.IsThisHost(cmd.Context(), host):
		cli.Warn(cmd, host+" is not an address of this server, which is fine behind NAT and in most clouds", "if machines cannot reach this server under that name, "+correct)
	}
	return nil
}

// awaitStart waits for the node, and returns the line with the first credential if that still works.
func awaitStart(ctx context.Context, cfg *node.Config) (line string, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodePatience)
	defer cancel()
	var cred identity.Credential
	_, err = awaitNode(ctx, cfg.DataDir, 250*time.Millisecond, func(stage snapshots.Stage) bool {
		here, err := identity.ReadRuntime(cfg.DataDir)
		if err != nil || here.Mesh != cfg.MeshAdvertise { // the file is from the start before
			return false
		}
		if stage.FirstKey {
			cred, _ = cli.ReadCredential(filepath.Join(cfg.DataDir, "operator.json")) // only the first node has one
			cred.Servers = []string{here.API}
		}
		return true
	})
	if errors.Is(err, context.DeadlineExceeded) {
		return "", api.Errorf(api.CodeUnavailable, "the node did not start within %s", nodePatience).WithHint(readNodeLog)
	}
	if err != nil || cred.Key == nil {
		return "", err
	}
	return cli.CredentialLine(cred)
}
