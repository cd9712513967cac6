package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

// TestHelpTeaches: the help of every command that users see has an example.
func TestHelpTeaches(t *testing.T) {
	seen := 0
	var walk func(*cobra.Command)
	walk = func(parent *cobra.Command) {
		for _, c := range parent.Commands() {
			if !c.IsAvailableCommand() || c.Name() == "completion" { // cobra writes that help
				continue
			}
			var help strings.Builder
			c.SetOut(&help)
			require.NoError(t, c.Help())
			require.Contains(t, help.String(), "Examples:", c.CommandPath())
			seen++
			walk(c)
		}
	}
	walk(newRoot())
	require.Greater(t, seen, 100)
}
