package daemon

import (
	"errors"
	"os"

	"github.com/spf13/cobra"

	"redflag/cmd/redflag/internal/cli"
	"redflag/node"
)

// The data directory of redflag-node.service, and the file without which it does not start.
const (
	serviceDataDir = "/var/lib/redflag-node"
	serviceConfig  = cli.NodeConfig
)

// addNodeDirFlag adds --data-dir to a command that works on the files of this host's node. The result returns the
// directory: by default that of the service, unless the current directory has a node.
func addNodeDirFlag(cmd *cobra.Command) func() string {
	dir := cmd.Flags().String("data-dir", node.Defaults().DataDir, "data directory of the node; if the default directory does not exist, the directory of the installed service is used")
	return func() string {
		if !cmd.Flags().Changed("data-dir") && !exists(*dir) && (exists(serviceDataDir) || exists(serviceConfig)) {
			return serviceDataDir
		}
		return *dir
	}
}

// privateDataDir has the data of a service that was first started with DynamicUser. serviceDataDir is then a link to it.
const privateDataDir = "/var/lib/private/redflag-node"

// serviceState returns the directory that the service will use at its next start, also if somebody has deleted only
// the link, or only its target.
func serviceState() string {
	_, err := os.Stat(serviceDataDir)
	if err != nil && (exists(serviceDataDir) || exists(privateDataDir)) {
		return privateDataDir
	}
	return serviceDataDir
}

func isServiceDir(dir string) bool { return dir == serviceDataDir || dir == privateDataDir }

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, os.ErrNotExist)
}
