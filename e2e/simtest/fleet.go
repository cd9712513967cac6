package simtest

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/cmd/redflag/command"
	"redflag/internal/base/durable"
	"redflag/internal/net/sockets"
	"redflag/node"
	"redflag/publish"
	"redflag/trust/signing"
)

// Fleet is a node with machines, each behind a link of its own.
type Fleet struct {
	*Cluster
	Node      *Node
	Publisher *publish.Publisher
	Machines  []*Machine
	// PackageNames are those of a new machine and of the source.
	PackageNames []string
	// BootTime is how long a reboot takes.
	BootTime time.Duration

	aboard *Node   // nil without a ship
	voters []*Node // that FailOver has added

	mu       sync.Mutex // for releases, and for the records and states of all machines
	releases []*Release
	origins  map[Package]*Release // where each version first appeared
	source   *Source              // nil until Serve
}

// RunFleet calls f on the simulated clock, with a node that has signing keys and no machines yet.
func RunFleet(t *testing.T, f func(*Fleet)) {
	t.Helper()
	t.Setenv("XDG_CACHE_HOME", t.TempDir()) // for approvals
	RunCluster(t, node.NetworkWAN, func(c *Cluster) {
		fleet := &Fleet{Cluster: c, Node: c.AddNode(false), PackageNames: PackageNames, BootTime: time.Minute, origins: map[Package]*Release{}}
		defer func() {
			for _, m := range fleet.Machines {
				m.shutDown()
			}
		}()
		fleet.Set("", api.SettingChangelogs, "false") // they would come from the internet
		p := &publish.Publisher{Client: fleet.Node.Operator, Dir: c.T.TempDir()}
		var err error
		p.Keys, err = publish.InitTrust(c.T.Context(), p.Client, p.Dir, signing.Plan{}, signing.Options{})
		require.NoError(c.T, err)
		fleet.Publisher = p
		f(fleet)
	})
}

// Set changes a setting of an agent or, without one, of the cluster.
func (f *Fleet) Set(agentID string, key api.SettingKey, value string) {
	f.T.Helper()
	change := api.SettingsChange{Values: map[api.SettingKey]string{key: value}, Layer: api.SettingsLayer{Kind: api.LayerAgent, Name: agentID}}
	if agentID == "" {
		change.Layer.Kind = api.LayerCluster
	}
	f.Node.Do(http.MethodPatch, "/v1/settings", change, nil)
}

// Type runs redflag with arguments on the node's host. It returns the subcommand with its flags, what the
// operator sees, and whether the exit code is 0.
func (f *Fleet) Type(args ...string) (cmd *cobra.Command, output string, ok bool) {
	args = append(args[:len(args):len(args)], "--credential", f.Credential())
	if args[0] == "keys" || slices.Contains(args, "withdraw") || slices.Contains(args, "approve") {
		args = append(args, "--keys", f.Publisher.Dir)
	}
	return f.Run(f.T.Context(), f.Node.Host, args...)
}

// FailureMark begins the last line of the output of a command that has failed.
const FailureMark = "exit code"

// Run is Type for a program with a credential and keys of its own, which reaches the node through network.
func (f *Fleet) Run(ctx context.Context, network sockets.Network, args ...string) (cmd *cobra.Command, output string, ok bool) {
	var out bytes.Buffer
	root := command.New("simulated") //nolint:contextcheck // Run passes it
	f.T.Cleanup(func() { dropFlags(root) })
	root.SetOut(&out)
	root.SetErr(&out)
	cmd, err := command.Run(ctx, root, network, append(args[:len(args):len(args)], "--server", f.Node.Operator.Servers[0]))
	if err != nil {
		fmt.Fprintln(&out, FailureMark, command.Report(root, err))
	}
	return cmd, out.String(), err == nil
}

// dropFlags frees a tree of commands. Cobra keeps each flag that has a completion for as long as the process runs.
func dropFlags(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) { f.Value = nil })
	for _, sub := range cmd.Commands() {
		dropFlags(sub)
	}
}

// Quickly prepares a test that simulates days. That is many short wake-ups and thousands of synced writes,
// which are quicker on one thread, and in memory. undo ends that.
func Quickly() (undo func()) {
	threads, percent, dir := runtime.GOMAXPROCS(1), debug.SetGCPercent(400), os.Getenv("GOTMPDIR")
	if free, _, err := durable.DiskSpace("/dev/shm"); err == nil && free > 1<<30 {
		_ = os.Setenv("GOTMPDIR", "/dev/shm") // the name is valid
	}
	return func() {
		runtime.GOMAXPROCS(threads)
		debug.SetGCPercent(percent)
		_ = os.Setenv("GOTMPDIR", dir)
	}
}
