package workloads

import (
	"context"
	"strings"

	"redflag/agent/host/system"
)

// mostQuoted is the number of workloads that LastLines quotes.
const mostQuoted = 2

// LastLines returns what the first of some workloads have last printed, each below a heading. It is empty if nothing is
// known. It also works after ctx has ended, because a check that has run out of time needs it most.
func LastLines(ctx context.Context, m *system.System, names ...string) string {
	ctx = context.WithoutCancel(ctx)
	var out strings.Builder
	for _, name := range names[:min(len(names), mostQuoted)] {
		var lines string
		if container, ok := strings.CutPrefix(name, containerPrefix); ok {
			lines = m.ContainerLines(ctx, container)
		} else {
			lines = m.ServiceLines(ctx, name)
		}
		if lines != "" {
			out.WriteString("last lines of " + name + ":\n" + lines + "\n")
		}
	}
	return out.String()
}
