package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
)

// Copy writes a consistent copy of a file that another process may be using. The file to must not exist.
func Copy(ctx context.Context, from, to string) error {
	return reading(from, func(db *sql.DB) error {
		_, err := db.ExecContext(ctx, `VACUUM INTO ?`, to)
		return err
	})
}

// Check reads a whole file, and returns an ErrDamaged error if it is not intact.
func Check(ctx context.Context, path string) error {
	return reading(path, func(db *sql.DB) error {
		var result string
		if err := db.QueryRowContext(ctx, `PRAGMA quick_check(1)`).Scan(&result); err != nil {
			return err
		}
		if result != "ok" {
			return fmt.Errorf("%w: %s", ErrDamaged, result)
		}
		return nil
	})
}

func reading(path string, read func(*sql.DB) error) error {
	db, err := sql.Open("sqlite", "file:"+path+"?mode=ro&_pragma=busy_timeout(5000)")
	if err == nil {
		err = errors.Join(read(db), db.Close())
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}
