// Package observed keeps what nodes have observed about machines and packages, and copies it to
// every node without the replicated log. If two records have the same key, the later one wins.
//
// It must never know what records mean, and nothing that commands a machine may depend on them: any
// node can write any record, and the copies on different nodes can differ for a while.
package observed

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/hashicorp/go-hclog"

	"redflag/internal/base/durable/sqlite"
	"redflag/internal/base/telemetry"
)

const schema = `
CREATE TABLE IF NOT EXISTS records (seq INTEGER PRIMARY KEY, key TEXT NOT NULL UNIQUE, at INTEGER NOT NULL, value BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS cursors (node TEXT PRIMARY KEY, seq INTEGER NOT NULL)`

// Retention is how long history is kept: a year, plus time for an audit.
const Retention = 400 * 24 * time.Hour

// maxValue is the maximum size of a value in bytes. Two such values fit into one response.
const maxValue = 1 << 20

// Record is a value with its key. Keys begin with their kind, such as "machine/".
type Record struct {
	Key string `json:"key"`
	// At is when the record was written, in Unix microseconds. It is always later than the At of the
	// record that this one replaced.
	At    int64  `json:"at"`
	Value []byte `json:"value,omitempty"` // CBOR
	// Seq is the record's position in this node's sequence of changes.
	Seq int64 `json:"-"`
}

// Decode decodes the value, and reports whether it has the form of into.
func (r Record) Decode(into any) bool { return cbor.Unmarshal(r.Value, into) == nil }

// Time returns At.
func (r Record) Time() time.Time { return time.UnixMicro(r.At).UTC() }

// Entry is a value to be stored.
type Entry struct {
	Key   string
	Value any
}

// Store has this node's copy of all records. It is safe for concurrent use.
type Store struct {
	db *sql.DB

	mu       sync.Mutex // held during a write
	seq      int64      // position of the last change
	changed  chan struct{}
	watchers []func(Record)
}

// Open opens the file, or creates it. A damaged file is set aside: the other nodes have its records.
func Open(ctx context.Context, path string, log hclog.Logger) (*Store, error) {
	db, err := sqlite.OpenOrReplace(path, func() (*sql.DB, error) { return sqlite.Open(ctx, path, schema) }, func(damage error, aside string) {
		log.Error("damaged observations set aside", telemetry.KeyError, damage, "kept_as", aside)
	})
	if err != nil {
		return nil, fmt.Errorf("open observations: %w", err)
	}
	s := &Store{db: db, changed: make(chan struct{})}
	if err := db.QueryRowContext(ctx, `SELECT coalesce(max(seq), 0) FROM records`).Scan(&s.seq); err != nil {
		return nil, errors.Join(fmt.Errorf("read %s, which may be deleted if another node runs: %w", path, err), db.Close())
	}
	// Positions start at the current time, so that they keep rising even if the file was lost or restored.
	s.seq = max(s.seq, time.Now().UnixMicro())
	return s, nil
}

// Close closes the file.
func (s *Store) Close() error { return s.db.Close() }

// Watch calls f with each record that is stored from now on, in order. f must not write.
func (s *Store) Watch(f func(Record)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watchers = append(s.watchers, f)
}

// upsert is the common prefix of the statements that are passed to write.
const upsert = `INSERT INTO records VALUES (?, ?, ?, ?) ON CONFLICT (key) DO UPDATE SET seq = excluded.seq, value = excluded.value, `

// Put stores all entries or none. Other nodes receive them in this order.
func (s *Store) Put(ctx context.Context, entries ...Entry) error {
	records := make([]Record, len(entries))
	for i, e := range entries {
		b, err := cbor.Marshal(e.Value)
		if err != nil {
			return fmt.Errorf("encode %s: %w", e.Key, err)
		}
		if len(b) > maxValue {
			return fmt.Errorf("%s has %d bytes, and the limit is %d", e.Key, len(b), maxValue)
		}
		records[i] = Record{Key: e.Key, At: time.Now().UnixMicro(), Value: b}
	}
	return s.write(ctx, records, upsert+`at = max(excluded.at, at + 1) RETURNING at`)
}

// merge stores the records from another node that are newer than this node's copies.
func (s *Store) merge(ctx context.Context, records []Record) error {
	return s.write(ctx, records, upsert+`at = excluded.at WHERE excluded.at > at RETURNING at`)
}

// write stores records in one transaction. The statement must return no row for a record that it skips.
func (s *Store) write(ctx context.Context, records []Record, statement string) error {
	if len(records) == 0 {
		return nil
	}
	ctx = context.WithoutCancel(ctx) // watchers must learn of every commit
	s.mu.Lock()
	defer s.mu.Unlock()
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("store observations: %w", err)
	}
	defer func() { _ = tx.Rollback() }()
	var written []Record
	for _, r := range records {
		s.seq++
		r.Seq = s.seq
		err := tx.QueryRowContext(ctx, statement, r.Seq, r.Key, r.At, r.Value).Scan(&r.At)
		if err == nil {
			written = append(written, r)
		} else if !errors.Is(err, sql.ErrNoRows) {
			return fmt.Errorf("store %s: %w", r.Key, err)
		}
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("store observations: %w", err)
	}
	for _, r := range written {
		for _, f := range s.watchers {
			f(r)
		}
	}
	close(s.changed)
	s.changed = make(chan struct{})
	return nil
}

// Position returns a number that grows with each record that is stored.
func (s *Store) Position() int64 {
	seq, _ := s.head()
	return seq
}

// head returns the position of the last change, and a channel that is closed at the next change.
func (s *Store) head() (seq int64, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seq, s.changed
}

// Get returns the record with a key, or an empty record if there is none.
func (s *Store) Get(ctx context.Context, key string) (found Record, err error) {
	err = s.query(ctx, func(r Record) { found = r }, `SELECT seq, key, at, value FROM records WHERE key = ?`, key)
	return found, err
}

// Each calls f with the records whose keys begin with prefix, sorted by key. f must not use the store.
func (s *Store) Each(ctx context.Context, prefix string, f func(Record)) error {
	return s.query(ctx, f, `SELECT seq, key, at, value FROM records WHERE key >= ? AND key < ? ORDER BY key`, prefix, prefix+"\x7f")
}

// EachSince is like Each, but skips the records that were written before since.
func (s *Store) EachSince(ctx context.Context, prefix string, since time.Time, f func(Record)) error {
	return s.query(ctx, f, `SELECT seq, key, at, value FROM records WHERE key >= ? AND key < ? AND at >= ? ORDER BY key`,
		prefix, prefix+"\x7f", since.UnixMicro())
}

// EachAfter is like Each, but has only the records that this node has stored after a Position, in that order.
func (s *Store) EachAfter(ctx context.Context, prefix string, position int64, f func(Record)) error {
	// The plus signs keep SQLite from going through all keys with the prefix.
	return s.query(ctx, f, `SELECT seq, key, at, value FROM records WHERE seq > ? AND +key >= ? AND +key < ? ORDER BY seq`,
		position, prefix, prefix+"\x7f")
}

// Expire deletes the records with a prefix that were written before a time, unless keep returns true.
// keep may be nil. Every node expires its own copy.
func (s *Store) Expire(ctx context.Context, prefix string, before time.Time, keep func(key string) bool) error {
	var old []Record
	err := s.query(ctx, func(r Record) { old = append(old, r) },
		`SELECT seq, key, at, NULL FROM records WHERE key >= ? AND key < ? AND at < ?`, prefix, prefix+"\x7f", before.UnixMicro())
	for _, r := range old {
		if err == nil && (keep == nil || !keep(r.Key)) {
			err = s.exec(ctx, `DELETE FROM records WHERE seq = ?`, r.Seq)
		}
	}
	return err
}

func (s *Store) exec(ctx context.Context, statement string, args ...any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err := s.db.ExecContext(ctx, statement, args...)
	return err
}

func (s *Store) query(ctx context.Context, f func(Record), statement string, args ...any) error {
	rows, err := s.db.QueryContext(ctx, statement, args...)
	if err != nil {
		return fmt.Errorf("read observations: %w", err)
	}
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		var r Record
		if err := rows.Scan(&r.Seq, &r.Key, &r.At, &r.Value); err != nil {
			return fmt.Errorf("read observations: %w", err)
		}
		f(r)
	}
	return rows.Err()
}
