// Package sqlite opens SQLite files that survive a crash at any moment, and keeps
// them within a size.
//
// It must never know what the tables contain.
package sqlite

import (
	"context"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"net/url"
	"os"
	"time"

	"modernc.org/sqlite" // the driver; it needs no cgo
	sqlite3 "modernc.org/sqlite/lib"

	"redflag/internal/base/durable"
)

// ErrDamaged means that a file is not an SQLite file, or is damaged.
var ErrDamaged = errors.New("the database is damaged")

// IsBusy reports whether a write failed because another one held the lock for too long. It
// changed nothing, and can succeed when it is repeated.
func IsBusy(err error) bool {
	code := codeOf(err)
	return code == sqlite3.SQLITE_BUSY || code == sqlite3.SQLITE_LOCKED
}

// codeOf returns the primary result code of SQLite, 0 for any other error.
func codeOf(err error) int {
	if e, ok := errors.AsType[*sqlite.Error](err); ok {
		return e.Code() & 0xff
	}
	return 0
}

// MaxLog is the size of the write-ahead log beside each file, in bytes. It can be larger
// for a short time.
const MaxLog = 4 << 20

// settings apply to each connection. Committed transactions survive a loss of power,
// and readers do not block the writer. The cache, in KiB, is small: each connection has its own, takes
// about twice that, and never returns it. The system caches the file anyway.
var settings = []string{
	"journal_mode(WAL)", "synchronous(FULL)", "busy_timeout(5000)", "cache_size(-512)",
	fmt.Sprintf("journal_size_limit(%d)", MaxLog),
}

// format is the user_version of every file. Raise it when an older binary would misread or damage
// one of the files. Files written by the earliest versions have 0.
const format = 1

// headerFormat is the offset at which SQLite stores the user_version in a file.
const headerFormat = 60

// checkFormat refuses a file written by a newer version. It does not open the database, which would change
// the file.
func checkFormat(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	var number [4]byte
	if _, err := f.ReadAt(number[:], headerFormat); err != nil {
		return nil // SQLite says what is wrong with a file that is too short
	}
	if have := binary.BigEndian.Uint32(number[:]); have <= 1<<16 { // a larger value means that the file is damaged
		return durable.Format{Number: int(have)}.Check(path, format)
	}
	return nil
}

// Open opens a file, which is created if needed, and runs schema, which must not fail
// on a file that has it already. It returns an ErrDamaged error if opening the file
// again cannot help.
func Open(ctx context.Context, path, schema string) (*sql.DB, error) {
	if err := checkFormat(path); err != nil {
		return nil, err
	}
	// This setting stays in the file. It takes the lock for writing, so the connections that come later leave it out.
	first, err := connect(path, append([]string{"auto_vacuum(INCREMENTAL)"}, settings...))
	if err != nil {
		return nil, err
	}
	_, err = first.ExecContext(ctx, schema+fmt.Sprintf(";PRAGMA user_version = %d", format))
	if code := codeOf(err); code == sqlite3.SQLITE_CORRUPT || code == sqlite3.SQLITE_NOTADB {
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err := errors.Join(err, first.Close()); err != nil {
		return nil, err
	}
	db, err := connect(path, settings)
	if err != nil {
		return nil, err
	}
	if err := db.PingContext(ctx); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

func connect(path string, pragmas []string) (*sql.DB, error) {
	// A writer takes the lock when its transaction begins. If it read first, and
	// another writer committed in the meantime, the transaction would fail
	// regardless of the timeout.
	q := url.Values{"_txlock": {"immediate"}, "_pragma": pragmas}
	db, err := sql.Open("sqlite", "file:"+path+"?"+q.Encode())
	if err == nil {
		db.SetMaxOpenConns(4)
	}
	return db, err
}

// OpenOrReplace calls open, which opens the file at path. If that file is damaged, OpenOrReplace renames it, calls
// report with the damage and the new name, and calls open again for a new file.
func OpenOrReplace[T any](path string, open func() (T, error), report func(damage error, aside string)) (T, error) {
	opened, damage := open()
	if !errors.Is(damage, ErrDamaged) {
		return opened, damage
	}
	aside, err := setAside(path)
	if err != nil {
		return opened, errors.Join(damage, err)
	}
	report(damage, aside)
	return open()
}

// setAside renames a file with its journal, and returns the new name.
func setAside(path string) (aside string, err error) {
	aside = path + ".damaged-" + time.Now().UTC().Format("20060102T150405")
	for _, suffix := range []string{"-wal", "-shm", ""} {
		if e := os.Rename(path+suffix, aside+suffix); e != nil && !errors.Is(e, os.ErrNotExist) {
			err = errors.Join(err, e)
		}
	}
	return aside, err
}

// Size returns the size of the content in bytes, without free pages.
func Size(ctx context.Context, db *sql.DB) (int64, error) {
	var pages, free, page int64
	err := db.QueryRowContext(ctx, `SELECT page_count, freelist_count, page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size`).Scan(&pages, &free, &page)
	return (pages - free) * page, err
}

// Shrink returns some of the free pages to the file system. It takes a small step, so
// that writers do not have to wait.
func Shrink(ctx context.Context, db *sql.DB) error {
	_, err := db.ExecContext(ctx, `PRAGMA incremental_vacuum(1000)`)
	return err
}
