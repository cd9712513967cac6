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
	"syscall"

	_ "golang.org/x/crypto/x509roots/fallback" // Mozilla's root certificates, for a system without any, such as the container image

	"redflag/cmd/redflag/command"
	"redflag/cmd/redflag/internal/daemon"
	"redflag/internal/base/durable"
)

func main() {
	durable.Version = ownVersion()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	root := command.New(durable.Version)
	err := daemon.HandOver(root, os.Args[1:])
	if err == nil {
		_, err = command.Run(ctx, root, nil, os.Args[1:])
	}
	stop()
	if err != nil {
		os.Exit(command.Report(root, err))
	}
}
