// Command redflag distributes signed updates to machines in many regions:
// one binary is the regional node, the agent and the operator's tool.
//
// The subcommands are in the packages below internal, by subject, and internal/cli has the code that
// they share. A subcommand parses flags, prints output and chooses the exit code. Its logic
// belongs in other packages.
package main

import (
	"context"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/durable"
)

// version is set at link time.
var version = "dev"

func main() {
	durable.Version = version
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err == nil {
		return
	}
	cli.Report(err)
	os.Exit(cli.ExitCode(err))
}

func run(ctx context.Context, args []string) error {
	root := newRoot()
	root.SetArgs(cli.WithListing(root, args))
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return nil
	}
	if strings.HasPrefix(err.Error(), "unknown command") || strings.HasPrefix(err.Error(), "required flag") {
		err = cli.WrongUsage(err) // cobra has no type for these
	}
	return cli.WithNextStep(cmd, err)
}
