package system

import (
	"context"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/process"
)

// Limits of the last lines of a service or container. They have to fit into the message of a failure.
const (
	lastLines     = "5"
	lastLinesSize = 400 // bytes
	lastLinesTime = 5 * time.Second
)

// ServiceLines returns what a unit of systemd has last printed since the boot. For one that has printed nothing, it returns
// what systemd says of it. The result is empty without a journal.
func (s *System) ServiceLines(ctx context.Context, unit string) string {
	journalctl := s.Program("journalctl")
	if journalctl == "" {
		return ""
	}
	if !slices.Contains(unitTypes, path.Ext(unit)) {
		unit += ".service"
	}
	for _, match := range []string{"_SYSTEMD_UNIT=" + unit, "--unit=" + unit} {
		lines := lastOutput(ctx, journalctl, "--no-pager", "--quiet", "--boot", "--output=cat", "--lines="+lastLines, match)
		if lines != "" {
			return lines
		}
	}
	return ""
}

// unitTypes are the ends of the names of units that a check may ask for.
var unitTypes = []string{".service", ".socket", ".timer", ".mount", ".path", ".target"}

// ContainerLines returns the end of a container's log, or "".
func (s *System) ContainerLines(ctx context.Context, name string) string {
	programs, _ := s.engines(ctx)
	for _, program := range programs {
		lines := lastOutput(ctx, s.EngineProgram(filepath.Base(program)), "logs", "--tail", lastLines, "--", name)
		if lines != "" {
			return lines
		}
	}
	return ""
}

// lastOutput returns the end of both outputs of a program, or "" if it fails.
func lastOutput(ctx context.Context, argv ...string) string {
	out := &process.Tail{Keep: lastLinesSize}
	if process.Run(ctx, process.Command{Argv: argv, Timeout: lastLinesTime, Out: out}) != nil {
		return ""
	}
	return strings.TrimSpace(out.String())
}
