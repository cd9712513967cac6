package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/node"
	"redflag/packaging"
	"redflag/trust/pki"
)

// joinCluster enrols the service's node, unless it is enrolled or creates a cluster. The service does not do that
// itself, so that the token is in no file, and the operator sees why a cluster refuses the node.
func joinCluster(cmd *cobra.Command, cfg node.Config) error {
	if len(cfg.Join) == 0 || isEnrolled(cfg.DataDir) {
		return nil
	}
	if err := systemctl(cmd.Context(), "stop", packaging.NodeUnit); err != nil { // it may be trying with other values
		return err
	}
	// The next start gives the new files to the service's user only if that user does not own the directory.
	if err := os.Chown(cfg.DataDir, 0, 0); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	cfg.Logger = hclog.NewNullLogger()
	err := repeatJoin(cmd.Context(), cmd.ErrOrStderr(), func() error {
		n, err := node.New(cfg)
		if err != nil {
			return err
		}
		return n.Join(cmd.Context())
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "Node %s has joined the cluster, in the region %s.\n", cfg.ID, cfg.Region)
	return nil
}

// isEnrolled reports whether a data directory has the identity of a node or an agent, even a damaged one.
func isEnrolled(dataDir string) bool {
	_, err := pki.LoadCredentials(filepath.Join(dataDir, "identity"))
	return !errors.Is(err, pki.ErrNotEnrolled)
}

// electionPatience is how long a cluster may be unavailable to a joining node. It is short, because a closed port has
// the same code as an election.
const electionPatience = 15 * time.Second

// repeatJoin calls join until it succeeds, or its error is not likely to pass.
func repeatJoin(ctx context.Context, out io.Writer, join func() error) error {
	start := time.Now()
	for wait := time.Second; ; wait = min(2*wait, electionPatience) {
		err := join()
		var patience time.Duration
		switch api.CodeOf(err) {
		case api.CodeUnavailable:
			patience = electionPatience
		case api.CodeIndeterminate, api.CodeRateLimited, api.CodeBehind:
			patience = nodePatience
		default:
			return err
		}
		if time.Since(start)+wait > patience {
			return err
		}
		fmt.Fprintf(out, "The node has not joined yet, and tries again in %s: %v\n", wait, err)
		if !backoff.Sleep(ctx, wait) {
			return ctx.Err()
		}
	}
}

// forbidSecondCluster makes a running first node name itself in join. The configuration outlasts the data directory,
// and with it a node that has lost its data refuses to create a second cluster.
func forbidSecondCluster(cfg *node.Config) error {
	if len(cfg.Join) > 0 {
		return nil
	}
	_, err := writeNodeConfig(serviceConfig, map[string]any{"join": []string{cfg.MeshAdvertise}})
	return err
}
