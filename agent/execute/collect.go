package execute

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/api"
)

const (
	// maxPart bounds one part of the diagnostics, and collectLine the piece of it in one
	// log line, both in bytes.
	maxPart     = 64 << 10
	collectLine = 4 << 10
	// journalLines is how many lines of the service's log are collected.
	journalLines   = "200"
	collectTimeout = 15 * time.Second
	// serviceUnit is the name of the agent's systemd unit in our packages.
	serviceUnit = "redflag-agent"
)

// collectLogs writes diagnostics about this agent into the agent's log. The nodes store these lines under the command's
// correlation ID. The logs of other programs are left out, because they may contain secrets.
func (e *Executor) collectLogs(ctx context.Context, t *task) error {
	e.setPhase(t, api.PhaseRunning)
	var names []string
	total := 0
	for _, part := range []struct {
		name string
		text func(context.Context) string
	}{
		{"process", e.describeProcess},
		{"readiness", e.describeReadiness},
		{"journal", e.describeJournal},
		{"artifacts", e.describeArtifacts},
		{"service_log", serviceLog},
	} {
		text := part.text(ctx)
		text = strings.ToValidUTF8(text[max(0, len(text)-maxPart):], "")
		total += len(text)
		names = append(names, part.name)
		for i, piece := range splitText(text, collectLine) {
			t.log.Info("diagnostics", "part", part.name, "piece", i+1, "text", piece)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	t.Log = &api.ExecutionLog{Stdout: fmt.Sprintf("%s of %s; read them with: redflag logs --correlation %s",
		api.Bytes(total), strings.Join(names, ", "), t.cmd.CorrelationID)}
	return nil
}

// splitText splits text into pieces of at most size bytes. It cuts at line ends, unless a line is longer than size.
func splitText(text string, size int) []string {
	var out []string
	for len(text) > size {
		at := strings.LastIndexByte(text[:size], '\n') + 1
		if at == 0 {
			at = size
		}
		out = append(out, text[:at])
		text = text[at:]
	}
	return append(out, text)
}

// describeProcess describes the agent's process for the diagnostics: platform, start time, goroutines and memory.
func (e *Executor) describeProcess(context.Context) string {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return fmt.Sprintf("%s/%s %s, started %s, %d goroutines, heap %s of %s from the system, %d collections",
		runtime.GOOS, runtime.GOARCH, runtime.Version(), processStart.UTC().Format(time.RFC3339),
		runtime.NumGoroutine(), api.Bytes(m.HeapAlloc), api.Bytes(m.Sys), m.NumGC)
}

var processStart = time.Now()

// describeReadiness returns the machine's readiness for changes as JSON, for the diagnostics.
func (e *Executor) describeReadiness(context.Context) string { return asJSON(e.readiness()) }

// describeJournal returns the unfinished commands and the number of unsent reports as JSON, for the diagnostics.
func (e *Executor) describeJournal(context.Context) string {
	held, err := e.journal.Held()
	if err != nil {
		return err.Error()
	}
	waiting, err := e.journal.Reports(api.MaxReports)
	if err != nil {
		return err.Error()
	}
	return asJSON(map[string]any{"commands_held": held, "reports_waiting": len(waiting)})
}

// describeArtifacts returns the installed versions as JSON, for the diagnostics.
func (e *Executor) describeArtifacts(context.Context) string {
	installed, err := e.versions.Installed()
	if err != nil {
		return err.Error()
	}
	return asJSON(installed)
}

// asJSON returns a value as JSON, or the error's text if it cannot be encoded.
func asJSON(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// serviceLog returns the last lines of the agent's output that systemd has kept. These include the output of earlier agent
// processes, which may have died before they could send their log.
func serviceLog(ctx context.Context) string {
	if _, err := exec.LookPath("journalctl"); err != nil {
		return "there is no journalctl on this machine"
	}
	out := &process.Tail{Keep: maxPart}
	err := process.Run(ctx, process.Command{
		Argv:    []string{"journalctl", "--no-pager", "--quiet", "--lines", journalLines, "--unit", serviceUnit},
		Timeout: collectTimeout, Out: out,
	})
	if err != nil {
		return fmt.Sprintf("%v\n%s", err, out.String())
	}
	return out.String()
}
