package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"redflag/node"
	"redflag/packaging"
	"redflag/trust/pki"
)

// joinCluster enrols the service's node, unless it is enrolled or creates a cluster. The service does not do that
// itself, so that the token is in no file, and the operator sees why a cluster refuses the node.
func joinCluster(cmd *cobra.Command, cfg node.Config) error {
	_, err := pki.LoadCredentials(filepath.Join(cfg.DataDir, "identity"))
	if len(cfg.Join) == 0 || !errors.Is(err, pki.ErrNotEnrolled) {
		return nil
	}
	if err := systemctl(cmd.Context(), "stop", packaging.NodeUnit); err != nil { // it may be trying with other values
		return err
	}
	// systemd gives the new files to the service's user only if that user does not own the directory.
	if err := os.Chown(cfg.DataDir, 0, 0); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	cfg.Logger = hclog.NewNullLogger()
	n, err := node.New(cfg)
	if err != nil {
		return err
	}
	if err := n.Join(cmd.Context()); err != nil {
		return err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "Node %s has joined the cluster, in the region %s.\n", cfg.ID, cfg.Region)
	return nil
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
