package api

import (
	"cmp"
	"encoding/json"
	"time"
)

const (
	// MaxLogLine is the largest length of a log line, in bytes.
	MaxLogLine = 16 << 10
	// MaxLogBatch is the largest size of the lines in one upload, in bytes before
	// compression.
	MaxLogBatch = 512 << 10
)

// LogAck acknowledges the log lines of an agent up to this sequence number.
type LogAck struct {
	Acked uint64 `json:"acked"`
}

// LogLine is a log line of a node or an agent. Source, Spool and Seq identify it,
// so that duplicates from two nodes can be dropped.
type LogLine struct {
	At     time.Time       `json:"at"`     // when it was logged
	Source string          `json:"source"` // the agent or the node that wrote it
	Spool  string          `json:"spool"`  // changes when the source gets a new data directory
	Seq    uint64          `json:"seq"`    // the position in its spool
	Line   json.RawMessage `json:"line"`   // as it was written
}

// Compare orders lines by time. It returns 0 for the same line.
func (l LogLine) Compare(o LogLine) int {
	return cmp.Or(l.At.Compare(o.At), cmp.Compare(l.Source, o.Source), cmp.Compare(l.Spool, o.Spool), cmp.Compare(l.Seq, o.Seq))
}

// Compare orders lines as the query does.
func (q LogQuery) Compare(a, b LogLine) int {
	if q.Newest {
		return b.Compare(a)
	}
	return a.Compare(b)
}

// LogQuery selects log lines. Every field that is set must match.
type LogQuery struct {
	Correlation string    `json:"correlation,omitempty"`
	Source      string    `json:"source,omitempty"`
	Since       time.Time `json:"since,omitzero"`
	Until       time.Time `json:"until,omitzero"`
	Grep        string    `json:"grep,omitempty"`  // words that the line contains, in this order
	Level       string    `json:"level,omitempty"` // minimum severity
	Limit       int       `json:"limit,omitempty"`
	// Sources, if there are any, are the only ones whose lines match.
	Sources []string `json:"sources,omitempty"`
	// Newest orders the lines from the newest to the oldest.
	Newest bool `json:"newest,omitempty"`
	// After is the last line of the previous page.
	After *LogLine `json:"after,omitempty"`
}

// LogAnswer is a page of log lines, in the order of the query.
type LogAnswer struct {
	Lines []LogLine `json:"lines"`
	// Silent lists the nodes that did not respond. Their lines may be missing.
	Silent []string `json:"silent,omitempty"`
	// More reports whether there may be further lines. Query again with After set
	// to the last line.
	More bool `json:"more,omitempty"`
}

// LogPage is a page of log lines. Silent lists the nodes that did not answer.
type LogPage struct {
	Items  []LogLine `json:"items"`
	Next   string    `json:"next,omitempty"`
	Silent []string  `json:"silent,omitempty"` // the nodes that did not answer
}
