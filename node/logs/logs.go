package logs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable/sqlite"
	"redflag/internal/base/telemetry"
	"redflag/internal/base/telemetry/logstore"
	"redflag/node/access"
	"redflag/node/nodes"
	"redflag/node/replica"
)

const (
	// logTrimRound is how often the store is trimmed to its age and size. A single
	// agent can exceed the size by what it sends in this time.
	logTrimRound = 10 * time.Second
	// idleTrimRound replaces it while no line arrives and the settings stay the same.
	idleTrimRound = 5 * time.Minute
	// ownLogPause is how long the node collects its own lines before it stores them. A
	// transaction costs as much as dozens of lines.
	ownLogPause = 200 * time.Millisecond
	// ownLogRetry is the time until the next try after that has failed.
	ownLogRetry = time.Second
	// ownLogFull is the size of a batch, in bytes, after which the next one does not wait.
	ownLogFull = 64 << 10
)

// Storage contains the log lines of a node: the store with all lines, and a spool with the node's
// own lines that are not in the store yet. It opens before the other parts of the node and closes
// after them, so that no line gets lost.
type Storage struct {
	store  *logstore.Store
	spool  *telemetry.Spool // nil if the node does not store its own lines
	output *telemetry.Output
	grown  atomic.Bool // since the last trim
	added  backoff.Signal
}

// Open opens the storage in the data directory of self. If output is not nil, its lines are stored
// too. A damaged store is renamed and replaced by an empty one, because a node must be able to serve
// without its old log lines. The caller must call Close.
func Open(ctx context.Context, self replica.Self, output *telemetry.Output, log hclog.Logger) (*Storage, error) {
	if err := os.MkdirAll(self.Path("logs"), 0o700); err != nil {
		return nil, fmt.Errorf("create log directory: %w", err)
	}
	path := self.Path("logs", "lines.db")
	store, err := sqlite.OpenOrReplace(path, func() (*logstore.Store, error) { return logstore.Open(ctx, path) }, func(damage error, aside string) {
		log.Error("log store damaged and replaced", telemetry.KeyError, damage, "kept_as", aside)
	})
	if err != nil {
		return nil, err
	}
	s := &Storage{store: store, output: output}
	if output == nil {
		return s, nil
	}
	spec, _ := api.Spec(api.SettingLogSpool)
	limit, err := api.ParseBytes(spec.Default)
	if err == nil {
		s.spool, err = telemetry.OpenSpool(self.Path("logs", "spool"), int64(limit))
	}
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	output.Attach(s.spool)
	return s, nil
}

// Close flushes and closes the storage.
func (s *Storage) Close() error {
	var err error
	if s.spool != nil {
		s.output.Attach(nil)
		err = s.spool.Close()
	}
	return errors.Join(err, s.store.Close())
}

// Add stores a batch of lines. They are on disk when it returns.
func (s *Storage) Add(ctx context.Context, b logstore.Batch) error {
	defer s.added.Notify()
	defer s.grown.Store(true)
	return s.store.Add(ctx, b)
}

// Err returns the present error of the store, nil if it accepts lines.
func (s *Storage) Err() error { return s.store.Err() }

// Dropped returns the number of this node's own lines that were lost since the start.
func (s *Storage) Dropped() uint64 {
	if s.spool == nil {
		return 0
	}
	return s.spool.Dropped()
}

// Size returns the size of the store on disk in bytes.
func (s *Storage) Size(ctx context.Context) (int64, error) { return s.store.Size(ctx) }

// Logs has the handlers for log lines, and the background tasks of the storage. It is safe for
// concurrent use.
type Logs struct {
	*Storage
	replica *replica.Replica
	nodes   *nodes.Nodes
	log     hclog.Logger
}

// New returns Logs.
func New(s *Storage, r *replica.Replica, n *nodes.Nodes, log hclog.Logger) *Logs {
	return &Logs{Storage: s, replica: r, nodes: n, log: log}
}

// Run writes the lines from Add to disk until ctx ends.
func (l *Logs) Run(ctx context.Context) error { return l.store.Run(ctx) }

// KeepOwn moves this node's own lines from the spool to the store until ctx ends.
func (l *Logs) KeepOwn(ctx context.Context) error {
	if l.spool == nil {
		return nil
	}
	for {
		lines, first, err := l.spool.Next(api.MaxLogBatch)
		if err == nil && len(lines) > 0 {
			split := bytes.Split(bytes.TrimSuffix(lines, []byte("\n")), []byte("\n"))
			if err = l.Add(ctx, logstore.Batch{Source: l.replica.ID, Spool: l.spool.ID(), First: first, Lines: split}); err == nil {
				l.replica.Export.Lines(replica.ServiceNode, l.replica.ID, split)
				err = l.spool.Ack(first + uint64(len(split)) - 1)
			}
		}
		wait := ownLogPause
		switch {
		case err != nil:
			wait = ownLogRetry // not logged: that would add more lines; the health check shows the error
		case len(lines) >= ownLogFull:
			continue
		case len(lines) == 0:
			select {
			case <-ctx.Done():
				return nil
			case <-l.spool.Written():
			}
		}
		if !backoff.Sleep(ctx, wait) {
			return nil
		}
	}
}

// Trim deletes lines that exceed the limits for age and size, until ctx ends.
func (l *Logs) Trim(ctx context.Context) error {
	var trimmed time.Time
	var version uint64
	for round := range l.replica.Rounds(ctx, logTrimRound, &l.added) {
		s, rest := l.replica.Settings(), l.replica.Pause(l.replica.Leisurely(idleTrimRound))
		if age := time.Since(trimmed); !l.grown.Swap(false) && s.Version == version && age < rest {
			round.Within(rest - age)
			continue
		}
		round.Within(rest)
		trimmed, version = time.Now(), s.Version
		if l.spool != nil {
			l.spool.SetLimit(s.Bytes(api.SettingLogSpool))
		}
		if err := l.store.Trim(ctx, s.Duration(api.SettingLogRetentionAge), s.Bytes(api.SettingLogRetentionBytes)); err != nil && ctx.Err() == nil {
			l.log.Warn("log store not trimmed", telemetry.KeyError, err)
		}
	}
	return nil
}

// Take stores the lines of an agent, and acknowledges them when they are on disk.
func (l *Logs) Take(r *http.Request) (any, error) {
	id := access.Identity(r.Context())
	if r.PathValue("id") != id.ID {
		return nil, api.Errorf(api.CodeDenied, "agent %s may not write the log of %s", id.ID, r.PathValue("id"))
	}
	q := r.URL.Query()
	first, err1 := strconv.ParseUint(q.Get("first"), 10, 62) // the store has signed 64-bit numbers
	count, err2 := strconv.Atoi(q.Get("count"))
	if err1 != nil || err2 != nil || first == 0 || !api.ValidID(q.Get("spool")) {
		return nil, api.Errorf(api.CodeInvalid, "the parameters spool, first or count of the log batch are missing or not valid")
	}
	b, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	lines, err := telemetry.UnpackLines(b)
	if err != nil {
		return nil, err
	}
	if len(lines) != count || count == 0 {
		return nil, api.Errorf(api.CodeInvalid, "the log batch has %d lines, not %d", len(lines), count)
	}
	if err := l.Add(r.Context(), logstore.Batch{Source: id.ID, Spool: q.Get("spool"), First: first, Lines: lines}); err != nil {
		return nil, err
	}
	l.replica.Export.Lines(replica.ServiceAgent, id.ID, lines)
	return api.LogAck{Acked: first + uint64(count) - 1}, nil
}
