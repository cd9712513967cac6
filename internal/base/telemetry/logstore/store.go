package logstore

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/base/durable/sqlite"
)

const (
	// queueLength is the number of batches that can wait for the disk. Further ones
	// are refused with CodeRateLimited.
	queueLength = 256
	// groupSize is the largest number of batches in one transaction.
	groupSize = 64
)

// lineOverhead is about what a line costs in addition to its text, in bytes: its other
// columns and its part of the indexes. The schema has the same number.
const lineOverhead = 256

// schema has in usage the size of each source's lines, so that Trim does not have to
// read them all.
const schema = `
CREATE TABLE IF NOT EXISTS spools (source TEXT, spool TEXT, seq INTEGER, PRIMARY KEY (source, spool)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS lines (
  id INTEGER PRIMARY KEY, at INTEGER, got INTEGER, source TEXT, spool TEXT, seq INTEGER,
  level INTEGER, correlation TEXT, line TEXT);
CREATE INDEX IF NOT EXISTS lines_at ON lines (at, source, spool, seq);
CREATE INDEX IF NOT EXISTS lines_source ON lines (source, at);
CREATE INDEX IF NOT EXISTS lines_correlation ON lines (correlation, at) WHERE correlation <> '';
CREATE VIRTUAL TABLE IF NOT EXISTS words USING fts5 (line, content='lines', content_rowid='id');
CREATE TABLE IF NOT EXISTS usage (source TEXT PRIMARY KEY, bytes INTEGER) WITHOUT ROWID;
INSERT INTO usage SELECT source, sum(length(CAST(line AS BLOB)) + 256) FROM lines WHERE NOT EXISTS (SELECT 1 FROM usage) GROUP BY source;
CREATE TRIGGER IF NOT EXISTS lines_freed AFTER DELETE ON lines BEGIN
  UPDATE usage SET bytes = bytes - length(CAST(old.line AS BLOB)) - 256 WHERE source = old.source;
END;
CREATE TRIGGER IF NOT EXISTS lines_gone AFTER DELETE ON lines BEGIN
  INSERT INTO words (words, rowid, line) VALUES ('delete', old.id, old.line);
END;`

// Batch contains lines of one source with consecutive numbers.
type Batch struct {
	Source string
	Spool  string
	First  uint64 // number of the first line
	Lines  [][]byte
}

// last returns the number of the last line.
func (b *Batch) last() uint64 { return b.First + uint64(len(b.Lines)) - 1 }

// Store is a store of log lines. It is safe for concurrent use.
type Store struct {
	db    *sql.DB
	queue chan request
	done  chan struct{}
	close sync.Once

	mu  sync.Mutex
	err error // of the last write
}

type request struct {
	batch  Batch
	answer chan error
}

// Open opens the store in a file, which is created if needed. It returns a
// sqlite.ErrDamaged error if opening the file again cannot help.
func Open(ctx context.Context, path string) (*Store, error) {
	db, err := sqlite.Open(ctx, path, schema)
	if err != nil {
		return nil, fmt.Errorf("open log store: %w", err)
	}
	return &Store{db: db, queue: make(chan request, queueLength), done: make(chan struct{})}, nil
}

// Run writes the added batches until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	defer close(s.done)
	for {
		select {
		case <-ctx.Done():
			return nil
		case first := <-s.queue:
			s.write(context.WithoutCancel(ctx), s.group(first)) // callers of Add are waiting
		}
	}
}

// group returns first and the batches that are already waiting. A transaction costs
// the disk about the same for one batch and for many.
func (s *Store) group(first request) []request {
	group := []request{first}
	for len(group) < groupSize {
		select {
		case r := <-s.queue:
			group = append(group, r)
		default:
			return group
		}
	}
	return group
}

// Add stores a batch and returns once it is on disk. Lines that are already stored
// are skipped. It returns CodeRateLimited if too many batches are waiting, and
// CodeUnavailable if the file was locked for too long; then nothing is stored.
func (s *Store) Add(ctx context.Context, b Batch) error {
	if len(b.Lines) == 0 {
		return nil
	}
	r := request{batch: b, answer: make(chan error, 1)}
	select {
	case s.queue <- r:
	default:
		return api.Errorf(api.CodeRateLimited, "the log store is behind").WithHint("send the batch again later")
	}
	select {
	case err := <-r.answer:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-s.done:
		return api.Errorf(api.CodeUnavailable, "the log store is closed")
	}
}

func (s *Store) write(ctx context.Context, group []request) {
	err := s.insert(ctx, group)
	s.mu.Lock()
	s.err = err
	s.mu.Unlock()
	if sqlite.IsBusy(err) {
		err = api.Errorf(api.CodeUnavailable, "the log store is locked").WithHint("send the batch again later")
	}
	for _, r := range group {
		r.answer <- err
	}
}

// Err returns the error of the last write, or nil.
func (s *Store) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

func (s *Store) insert(ctx context.Context, group []request) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("keep log lines: %w", err)
	}
	defer func() { _ = tx.Rollback() }()
	line, err := tx.PrepareContext(ctx, `INSERT INTO lines (at, got, source, spool, seq, level, correlation, line) VALUES (?,?,?,?,?,?,?,?)`)
	if err != nil {
		return fmt.Errorf("keep log lines: %w", err)
	}
	defer func() { _ = line.Close() }()
	words, err := tx.PrepareContext(ctx, `INSERT INTO words (rowid, line) VALUES (?,?)`)
	if err != nil {
		return fmt.Errorf("keep log lines: %w", err)
	}
	defer func() { _ = words.Close() }()
	for _, r := range group {
		if err := insertBatch(ctx, tx, line, words, &r.batch); err != nil {
			return fmt.Errorf("keep log lines: %w", err)
		}
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("keep log lines: %w", err)
	}
	return nil
}

func insertBatch(ctx context.Context, tx *sql.Tx, line, words *sql.Stmt, b *Batch) error {
	var newest uint64
	err := tx.QueryRowContext(ctx, `SELECT seq FROM spools WHERE source = ? AND spool = ?`, b.Source, b.Spool).Scan(&newest)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	now, size := time.Now(), 0
	for i, raw := range b.Lines {
		seq := b.First + uint64(i)
		if seq <= newest {
			continue
		}
		p := parse(raw, now)
		res, err := line.ExecContext(ctx, p.at.UnixNano(), now.UnixNano(), b.Source, b.Spool, seq, p.level, p.correlation, p.text)
		if err != nil {
			return err
		}
		id, err := res.LastInsertId()
		if err != nil {
			return err
		}
		if _, err := words.ExecContext(ctx, id, p.text); err != nil {
			return err
		}
		size += len(p.text) + lineOverhead
	}
	if _, err := tx.ExecContext(ctx, `INSERT INTO usage VALUES (?,?) ON CONFLICT DO UPDATE SET bytes = bytes + excluded.bytes`, b.Source, size); err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, `INSERT INTO spools VALUES (?,?,?) ON CONFLICT DO UPDATE SET seq = max(seq, excluded.seq)`, b.Source, b.Spool, b.last())
	return err
}

// parsed contains the columns of a line.
type parsed struct {
	at          time.Time
	level       int
	correlation string
	text        string
}

var levels = map[string]int{"trace": 1, "debug": 2, "info": 3, "warn": 4, "error": 5}

// IsLevel reports whether name is a log level.
func IsLevel(name string) bool { return levels[name] > 0 }

// parse parses a line of hclog's JSON format. Any other line is stored as a message
// with the current time.
func parse(raw []byte, now time.Time) parsed {
	var l struct {
		At          time.Time `json:"@timestamp"`
		Level       string    `json:"@level"`
		Correlation string    `json:"correlation_id"`
	}
	if json.Unmarshal(raw, &l) != nil {
		quoted, _ := json.Marshal(map[string]string{"@message": strings.ToValidUTF8(string(raw), "")})
		return parsed{at: now, level: levels["info"], text: string(quoted)}
	}
	if l.At.IsZero() || l.At.Year() < 2000 || l.At.Year() > 2200 {
		l.At = now
	}
	if !api.ValidCorrelationID(l.Correlation) {
		l.Correlation = ""
	}
	return parsed{at: l.At, level: levels[l.Level], correlation: l.Correlation, text: strings.ToValidUTF8(string(raw), "")}
}

// Close closes the file. Run must have returned.
func (s *Store) Close() error {
	var err error
	s.close.Do(func() { err = s.db.Close() })
	return err
}
