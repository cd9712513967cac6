//go:build !linux

package daemon

import (
	"github.com/spf13/cobra"

	"redflag/agent/host/service"
)

func agentDataDir() string { return service.DefaultDataDir }

func uninstallAgent(*cobra.Command, string, bool) error { return cannotUninstall() }
