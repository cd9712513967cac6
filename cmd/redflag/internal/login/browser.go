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
	opened := false
	if program := browserProgram(); browse && program != nil {
		opened = flow.Listen(ctx) == nil && openBrowser(ctx, program, flow.URL)
	} else {
		_ = flow.listenAt(ctx, returnPort) // for a port that SSH forwards; pasting needs none
	}
	if flow.oauth.RedirectURL == spareURL {
		fmt.Fprintf(out, "Port %s is taken by another program, so after the sign-in your browser will be redirected to %s instead. If the identity provider refuses that address, use redflag login --no-browser.\n", returnPort, spareURL)
	}
	if opened {
		fmt.Fprintf(out, "Sign in at the identity provider \"%s\" in your browser. If no browser has opened, open this address:\n\n  %s\n\n", at.Provider, flow.URL)
	} else {
		fmt.Fprintf(out, "To sign in at the identity provider \"%s\", open this address in a browser:\n\n  %s\n\n", at.Provider, flow.URL)
	}
	fmt.Fprintf(out, "After you sign in, the browser goes to a localhost page. If that page does not load, copy its address from the browser's address bar and paste it here.\n")
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return flow.Await(ctx, lines(ctx, cli.ReadUntil(ctx, cmd.InOrStdin())), func(err error) { cli.PrintWarning(cmd, err.Error()) }, next)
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

// browserProgram returns the command that starts the user's browser, or nil.
func browserProgram() []string {
	program := strings.Fields(os.Getenv("BROWSER"))
	switch {
	case len(program) > 0:
	case runtime.GOOS == "windows":
		program = []string{"rundll32", "url.dll,FileProtocolHandler"}
	case runtime.GOOS == "darwin":
		program = []string{"open"}
	case os.Getenv("DISPLAY") == "" && os.Getenv("WAYLAND_DISPLAY") == "":
		return nil
	default:
		program = []string{"xdg-open"}
	}
	return program
}

// openBrowser starts a browser with an HTTP address, and reports whether it could.
func openBrowser(ctx context.Context, program []string, address string) bool {
	browser := exec.CommandContext(context.WithoutCancel(ctx), program[0], append(program[1:], address)...)
	if browser.Start() != nil {
		return false
	}
	go browser.Wait() //nolint:errcheck // the person sees whether it has opened
	return true
}
