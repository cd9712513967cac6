package service

import (
	"bytes"
	"encoding/json"
	"fmt"

	"golang.org/x/sys/windows/svc/eventlog"
)

// IDs of events.
const (
	eventLine   = 1 // a line of the agent's log
	eventFailed = 2 // the agent has ended with an error
)

// maxEvent limits the text of an event, in bytes. Windows refuses more than 31,839 characters.
const maxEvent = 16 << 10

// events writes the agent's output to the event log. It ignores write errors: a full event log must
// not stop the agent.
type events struct {
	log     *eventlog.Log
	partial []byte // the line so far
	other   []byte // output other than log lines, such as the error with which the agent exits
}

// Write implements io.Writer.
func (e *events) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		e.partial = appendLimited(e.partial, part)
		if bytes.HasSuffix(part, []byte("\n")) {
			e.report(e.partial)
			e.partial = e.partial[:0]
		}
	}
	return len(p), nil
}

func (e *events) report(line []byte) {
	var fields struct {
		Level string `json:"@level"`
	}
	if json.Unmarshal(line, &fields) != nil {
		e.other = appendLimited(e.other, line)
		return
	}
	write := e.log.Info
	switch fields.Level {
	case "error":
		write = e.log.Error
	case "warn":
		write = e.log.Warning
	}
	_ = write(eventLine, string(bytes.TrimSpace(line)))
}

// failed reports the agent's exit and its last output in one event.
func (e *events) failed(err error) {
	_ = e.log.Error(eventFailed, fmt.Sprintf("The agent has ended and is started again: %v\n%s%s", err, e.other, e.partial))
	e.partial, e.other = nil, nil
}

func appendLimited(text, more []byte) []byte {
	return append(text, more[:min(len(more), maxEvent-len(text))]...)
}
