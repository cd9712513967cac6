package main

import (
	"context"

	"github.com/spf13/cobra"

	"redflag/cmd/redflag/command"
)

func newRoot() *cobra.Command { return command.New(version) }

func run(ctx context.Context, args []string) error {
	_, err := command.Run(ctx, newRoot(), nil, args)
	return err
}
