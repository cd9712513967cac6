package commandarchive

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/durable/sqlite"
	"redflag/internal/base/telemetry"
)

// file is the name of the database in the archive's directory.
const file = "commands.db"

// schema has one row per command. Position is the log index at which it finished. An
// empty correlation or class is NULL, so that SQLite can use the partial indexes.
const schema = `
CREATE TABLE IF NOT EXISTS commands (
  n INTEGER PRIMARY KEY, position INTEGER, id TEXT, cursor TEXT, rollout TEXT, agent TEXT, artifact TEXT,
  state TEXT, class TEXT, correlation TEXT, created INTEGER, command BLOB);
CREATE UNIQUE INDEX IF NOT EXISTS commands_position ON commands (position, id);
CREATE INDEX IF NOT EXISTS commands_agent ON commands (agent, position);
CREATE INDEX IF NOT EXISTS commands_rollout ON commands (rollout, position);
CREATE INDEX IF NOT EXISTS commands_correlation ON commands (correlation, position) WHERE correlation IS NOT NULL;
CREATE INDEX IF NOT EXISTS commands_class ON commands (class, position) WHERE class IS NOT NULL;`

// Record is a finished command with its position in the history.
type Record struct {
	Cursor  string      `json:"cursor"` // in the history of the state, see state.EndedAfter
	Index   uint64      `json:"index"`  // log index at which the command finished
	Command api.Command `json:"command"`
}

// Archive is an archive of finished commands. It is safe for concurrent use.
type Archive struct {
	db  *sql.DB
	log hclog.Logger

	mu     sync.Mutex // held by the writer
	cursor string
	old    *segments // stored files of JSON lines that are not imported yet
	fits   int64     // the limit that the files are known to meet; 0 for none
}

// Open opens the archive in a directory, which is created if needed. It sets a damaged
// file aside and starts a new one. If the directory contains an archive of an earlier
// version, Append imports it.
func Open(ctx context.Context, dir string, log hclog.Logger) (*Archive, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open archive: %w", err)
	}
	path := filepath.Join(dir, file)
	db, err := sqlite.OpenOrReplace(path, func() (*sql.DB, error) { return sqlite.Open(ctx, path, schema) }, func(damage error, aside string) {
		log.Error("archive damaged, starting a new one", telemetry.KeyError, damage, "kept_as", aside)
	})
	if err != nil {
		return nil, fmt.Errorf("open archive: %w", err)
	}
	a := &Archive{db: db, log: log}
	if err := a.load(ctx, dir); err != nil {
		return nil, errors.Join(fmt.Errorf("open archive: %w", err), db.Close())
	}
	return a, nil
}

// load finds the last record. If the database is empty, it is in the newest segment
// that is not imported yet.
func (a *Archive) load(ctx context.Context, dir string) (err error) {
	if a.old, err = findSegments(dir); err != nil {
		return err
	}
	for {
		err := a.db.QueryRowContext(ctx, `SELECT cursor FROM commands ORDER BY position DESC, cursor DESC LIMIT 1`).Scan(&a.cursor)
		if !errors.Is(err, sql.ErrNoRows) || a.old.empty() {
			return ignoreNoRows(err)
		}
		if err := a.importSegment(ctx); err != nil {
			return err
		}
	}
}

func ignoreNoRows(err error) error {
	if errors.Is(err, sql.ErrNoRows) {
		return nil
	}
	return err
}

// Cursor returns the cursor of the last record, or "" if there is none. The next
// records to append are those after it.
func (a *Archive) Cursor() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.cursor
}

// Append adds records, which are on disk when it returns. Records that it has already
// are ignored. It then deletes the oldest ones until the archive has at most limit
// bytes. Call it regularly, even without records: each call also imports a part of the
// stored segments.
func (a *Archive) Append(ctx context.Context, records []Record, limit int64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(records) == 0 && a.old.empty() && a.fits > 0 && a.fits <= limit {
		return nil
	}
	a.fits = 0
	if len(records) > 0 {
		if err := a.insert(ctx, records); err != nil {
			return fmt.Errorf("archive commands: %w", err)
		}
		a.cursor = records[len(records)-1].Cursor
	}
	a.importSome(ctx)
	if err := a.shrink(ctx, limit); err != nil {
		return fmt.Errorf("shrink archive: %w", err)
	}
	a.fits = limit
	return nil
}

// insert adds all records in one transaction. A command with a late result replaces its earlier records.
func (a *Archive) insert(ctx context.Context, records []Record) error {
	tx, err := a.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	row, err := tx.PrepareContext(ctx, `INSERT OR IGNORE INTO commands
		(position, id, cursor, rollout, agent, artifact, state, class, correlation, created, command) VALUES (?,?,?,?,?,?,?,?,?,?,?)`)
	if err != nil {
		return err
	}
	defer func() { _ = row.Close() }()
	for i := range records {
		r := &records[i]
		c := &r.Command
		packed, err := pack(c)
		if err != nil {
			return err
		}
		if c.Late != nil { // the command and its earlier tries have moved here
			if _, err := tx.ExecContext(ctx, `DELETE FROM commands WHERE agent = ?1 AND rollout = ?2 AND position =
				(SELECT max(position) FROM commands WHERE agent = ?1 AND id = ?3 AND created = ?4 AND position < ?5)`,
				c.AgentID, c.RolloutID, c.ID, c.CreatedAt.UnixNano(), int64(r.Index)); err != nil {
				return err
			}
		}
		class := ""
		if c.Failure != nil {
			class = string(c.Failure.Class)
		}
		if _, err := row.ExecContext(ctx, int64(r.Index), c.ID, r.Cursor, c.RolloutID, c.AgentID, c.Artifact, string(c.State),
			orNull(class), orNull(c.CorrelationID), c.CreatedAt.UnixNano(), packed); err != nil {
			return err
		}
	}
	return tx.Commit()
}

func orNull(s string) sql.NullString { return sql.NullString{String: s, Valid: s != ""} }

// shrink deletes the oldest records until the files have at most limit bytes. Segments
// that are not imported yet are older than all records.
func (a *Archive) shrink(ctx context.Context, limit int64) error {
	limit -= sqlite.MaxLog
	for {
		size, err := sqlite.Size(ctx, a.db)
		if err != nil {
			return err
		}
		if size+a.old.bytes > limit && !a.old.empty() {
			if err := a.old.remove(a.old.numbers[0]); err != nil {
				return err
			}
			continue
		}
		deleted := int64(0)
		if size > limit {
			if deleted, err = a.deleteOldest(ctx, float64(size-limit)/float64(size)); err != nil {
				return err
			}
		}
		if err := sqlite.Shrink(ctx, a.db); err != nil || deleted == 0 {
			return err
		}
	}
}

// deleteOldest deletes a part of the records, and at most 5000 of them, so that the
// transaction stays small.
func (a *Archive) deleteOldest(ctx context.Context, part float64) (int64, error) {
	var count int64
	if err := a.db.QueryRowContext(ctx, `SELECT count(*) FROM commands`).Scan(&count); err != nil {
		return 0, err
	}
	res, err := a.db.ExecContext(ctx, `DELETE FROM commands WHERE n IN (SELECT n FROM commands ORDER BY position LIMIT ?)`,
		min(1+int64(float64(count)*part), 5000))
	if err != nil {
		return 0, err
	}
	return res.RowsAffected()
}

// Close closes the archive.
func (a *Archive) Close() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.db.Close()
}
