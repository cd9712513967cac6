package login

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/node/identity"
)

// Ask signs in the person at the terminal, with the browser of this machine if browse is set and there is one. next is
// that of Flow.Await.
func Ask(cmd *cobra.Command, client *api.Client, at *identity.SignIn, browse bool, next func() string) (api.Whoami, error) {
	ctx, out := cmd.Context(), cmd.ErrOrStderr()
	flow, err := Begin(ctx, client, at, "")
	if err != nil {
		return api.Whoami{}, err
	}
	listens := flow.Listen(ctx) == nil // also without a browser, for a port that SSH forwards
	if browse && listens && openBrowser(ctx, flow.URL) {
		fmt.Fprintf(out, "Sign in at %s in your browser. If that has not opened, open this address:\n\n  %s\n\n", at.Provider, flow.URL)
	} else {
		fmt.Fprintf(out, "To sign in at %s, open this address in a browser:\n\n  %s\n\n", at.Provider, flow.URL)
	}
	fmt.Fprintf(out, "If the browser ends at a page of localhost that does not load, paste its address here.\n")
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return flow.Await(ctx, lines(ctx, cmd.InOrStdin()), func(err error) { cli.PrintWarning(cmd, err.Error()) }, next)
}

// lines returns the lines of r that are not empty, until ctx ends. A read that has begun stays blocked.
func lines(ctx context.Context, r io.Reader) <-chan string {
	out := make(chan string)
	go func() {
		defer close(out)
		for in := bufio.NewScanner(r); in.Scan(); {
			if strings.TrimSpace(in.Text()) == "" {
				continue
			}
			select {
			case out <- in.Text():
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}

// openBrowser starts the user's browser with an HTTP address, and reports whether it could.
func openBrowser(ctx context.Context, address string) bool {
	program := strings.Fields(os.Getenv("BROWSER"))
	switch {
	case len(program) > 0:
	case runtime.GOOS == "windows":
		program = []string{"rundll32", "url.dll,FileProtocolHandler"}
	case runtime.GOOS == "darwin":
		program = []string{"open"}
	case os.Getenv("DISPLAY") == "" && os.Getenv("WAYLAND_DISPLAY") == "":
		return false
	default:
		program = []string{"xdg-open"}
	}
	browser := exec.CommandContext(context.WithoutCancel(ctx), program[0], append(program[1:], address)...) //nolint:gosec // the user has chosen the program
	if browser.Start() != nil {
		return false
	}
	go browser.Wait() //nolint:errcheck // the person sees whether it has opened
	return true
}
