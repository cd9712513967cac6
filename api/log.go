package api

import "strings"

// ExecutionLog is the output and the steps of executing a command.
type ExecutionLog struct {
	// ExitCode is the exit code of the last program that ran; nil if none did.
	ExitCode *int `json:"exit_code,omitempty" cbor:"1,keyasint,omitempty"`
	// Stdout and Stderr are the ends of the programs' output.
	Stdout string `json:"stdout,omitempty" cbor:"2,keyasint,omitempty"`
	Stderr string `json:"stderr,omitempty" cbor:"3,keyasint,omitempty"`
	// Cut reports whether earlier output was dropped.
	Cut   bool   `json:"cut,omitempty" cbor:"4,keyasint,omitempty"`
	Steps []Step `json:"steps,omitempty" cbor:"5,keyasint,omitempty"`
	// Patches is what a patch set has changed, or would change.
	Patches *PatchResult `json:"patches,omitempty" cbor:"6,keyasint,omitempty"`
	// EndedServices are the services that are not enabled, and that the command's reboot has ended. A container
	// is named as "container:NAME". Only outdated agents report them: current ones defer such a reboot.
	EndedServices []string `json:"ended_services,omitempty" cbor:"7,keyasint,omitempty"`
}

// Step is one step of executing a command, with its duration.
type Step struct {
	Name   string `json:"name" cbor:"1,keyasint"`
	Millis int64  `json:"millis" cbor:"2,keyasint"` // the duration in milliseconds
}

// Limits of an execution log, in bytes and in steps. Successful commands keep less
// output: there are many of them and few are read.
const (
	MaxOutput        = 4 << 10
	MaxOutputSuccess = 256
	MaxSteps         = 16
	maxStepName      = 32
	maxEndedServices = 16
)

// Trim returns a copy of l within these limits. It keeps the end of the output and
// the first steps.
func (l *ExecutionLog) Trim(succeeded bool) *ExecutionLog {
	if l == nil {
		return nil
	}
	limit := MaxOutput
	if succeeded {
		limit = MaxOutputSuccess
	}
	out := *l
	out.Stdout, out.Stderr = tail(l.Stdout, limit), tail(l.Stderr, limit)
	out.Cut = l.Cut || len(out.Stdout) < len(l.Stdout) || len(out.Stderr) < len(l.Stderr)
	out.Patches = l.Patches.Trim()
	out.EndedServices = nil
	for _, name := range l.EndedServices[:min(len(l.EndedServices), maxEndedServices)] {
		if unitName.MatchString(name) { // it becomes part of a command that an event suggests
			out.EndedServices = append(out.EndedServices, name)
		}
	}
	out.Steps = nil
	for _, s := range l.Steps[:min(len(l.Steps), MaxSteps)] {
		s.Name = strings.ToValidUTF8(s.Name[:min(len(s.Name), maxStepName)], "")
		s.Millis = max(0, s.Millis)
		out.Steps = append(out.Steps, s)
	}
	return &out
}

// tail returns the last limit bytes of s without a partial character.
func tail(s string, limit int) string {
	if len(s) > limit {
		s = s[len(s)-limit:]
	}
	return strings.ToValidUTF8(s, "")
}
