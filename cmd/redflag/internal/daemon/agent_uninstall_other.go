//go:build !linux

package daemon

import "github.com/spf13/cobra"

func uninstallAgent(*cobra.Command, string, bool) error { return cannotUninstall() }
