package service

import (
	"context"
	"io"
	"os"
)

// envSupervised is set for an agent that Run has started. It is an agreement between versions: the
// service keeps its binary when the agent updates itself.
const envSupervised = "REDFLAG_SUPERVISED"

// Supervised reports whether Run has started this agent, and starts it again when it ends.
func Supervised() bool { return os.Getenv(envSupervised) != "" }

// UntilStopped returns a context that also ends when the service stops or is killed. Windows has
// no signal for that, so the end of the standard input stands for it.
func UntilStopped(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, stop := context.WithCancel(ctx)
	if Supervised() {
		go func() {
			_, _ = io.Copy(io.Discard, os.Stdin)
			stop()
		}()
	}
	return ctx, stop
}
