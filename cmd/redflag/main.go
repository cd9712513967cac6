// Command redflag distributes signed updates to machines in many regions:
// one binary is the regional node, the agent and the operator's tool.
//
// Each subcommand has a file of its own, which parses flags, prints output and
// chooses the exit code. Logic belongs in other packages.
package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"redflag/api"
	"redflag/internal/durable"
)

// version is set at link time.
var version = "dev"

// Exit codes, as --help documents them.
const (
	exitFailed   = 1 // the operation failed
	exitUsage    = 2 // the command line or the configuration is wrong
	exitNotFound = 3 // the named object does not exist
	exitAuth     = 4 // the credential is missing, invalid or lacks the role
	exitNoAnswer = 5 // no server answered, or the outcome is unknown
	exitConflict = 6 // the object exists already, or its state does not allow the change
)

func main() {
	durable.Version = version
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err == nil {
		return
	}
	report(err)
	os.Exit(exitCode(err))
}

func run(ctx context.Context, args []string) error {
	root := newRoot()
	root.SetArgs(withListing(root, args))
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return nil
	}
	if strings.HasPrefix(err.Error(), "unknown command") || strings.HasPrefix(err.Error(), "required flag") {
		err = usageError{err} // cobra has no type for these
	}
	return withNextStep(cmd, err)
}

// usageError is a mistake on the command line.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// silentError sets the exit code when the output already explains the failure.
type silentError struct{ code int }

func (e silentError) Error() string { return fmt.Sprintf("exit code %d", e.code) }

func report(err error) {
	if _, ok := errors.AsType[silentError](err); ok {
		return
	}
	if errors.Is(err, context.Canceled) {
		fmt.Fprintln(os.Stderr, "redflag: interrupted")
		return
	}
	if e, ok := errors.AsType[*api.Error](err); ok {
		fmt.Fprintln(os.Stderr, "redflag:", plain(e.Message)) // a node's answer can contain text from machines
		if e.Hint != "" {
			fmt.Fprintln(os.Stderr, "  next:", plain(e.Hint))
		}
		return
	}
	for line := range strings.SplitSeq("redflag: "+err.Error(), "\n") {
		fmt.Fprintln(os.Stderr, plain(line))
	}
}

func exitCode(err error) int {
	if e, ok := errors.AsType[silentError](err); ok {
		return e.code
	}
	if _, ok := errors.AsType[usageError](err); ok {
		return exitUsage
	}
	if errors.Is(err, fs.ErrNotExist) {
		return exitNotFound
	}
	switch api.CodeOf(err) {
	case api.CodeInvalid:
		return exitUsage
	case api.CodeNotFound:
		return exitNotFound
	case api.CodeConflict:
		return exitConflict
	case api.CodeUnauthenticated, api.CodeDenied:
		return exitAuth
	case api.CodeUnavailable, api.CodeIndeterminate, api.CodeBehind, api.CodeRateLimited:
		return exitNoAnswer
	default:
		return exitFailed
	}
}
