//go:build !linux

package daemon

import "github.com/spf13/cobra"

func unitCommands() []*cobra.Command { return nil }
