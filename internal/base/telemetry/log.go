// Package telemetry provides structured logs: the log format, and a spool that
// keeps lines on disk until they are uploaded. A log line is a JSON object with a
// constant message and all facts in keys.
//
// It must never block the caller for anything but the write itself. Types that hold a
// secret do not print it; this package only removes the secret parts of URLs.
package telemetry

import (
	"context"
	"io"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/text"
)

// The keys that have the same meaning on every line.
const (
	KeyCorrelation = "correlation_id"
	KeyAgent       = "agent"
	KeyNode        = "node"
	KeyRegion      = "region"
	KeyCommand     = "command"
	KeyError       = "error"
)

// NewLogger returns the root logger of a process. SetDebug can change its level and
// that of its sub-loggers at any time. fields are key-value pairs for every line.
func NewLogger(component string, out io.Writer, debug bool, fields ...any) hclog.Logger {
	l := hclog.New(&hclog.LoggerOptions{
		Name:       component,
		Level:      levelFor(debug),
		Output:     redactor{text.Escaper{To: out}},
		JSONFormat: true,
		TimeFormat: "2006-01-02T15:04:05.000000Z07:00",
		// Sub-loggers follow SetLevel of the root.
		IndependentLevels: false,
	})
	return l.With(fields...)
}

// SetDebug changes the level of a root logger and all its sub-loggers.
func SetDebug(l hclog.Logger, debug bool) { l.SetLevel(levelFor(debug)) }

func levelFor(debug bool) hclog.Level {
	if debug {
		return hclog.Debug
	}
	return hclog.Info
}

// For returns l with the correlation id of ctx, if it has one.
func For(ctx context.Context, l hclog.Logger) hclog.Logger {
	if id := api.Correlation(ctx); id != "" {
		return l.With(KeyCorrelation, id)
	}
	return l
}
