package service

import (
	"context"
	"io"
	"os"
)

// envSupervised is set for an agent that Run has started. It must stay the same across versions: the
// service keeps its binary when the agent updates itself.
const envSupervised = "REDFLAG_SUPERVISED"

// Supervised reports whether Run has started this agent, and will restart it when it exits.
func Supervised() bool { return os.Getenv(envSupervised) != "" }

// UntilStopped returns a context that also ends when the service stops or is killed. Windows has
// no signal for this, so EOF on standard input serves as the signal.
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
