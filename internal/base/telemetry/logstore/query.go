package logstore

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/durable/sqlite"
)

// MaxPage is the largest page in lines, and answerSize in bytes.
const (
	MaxPage     = 2000
	defaultPage = 500
	answerSize  = 2 << 20
)

// Find returns a page of the lines that match, in the order of the query.
func (s *Store) Find(ctx context.Context, q api.LogQuery) (api.LogAnswer, error) {
	limit := q.Limit
	if limit < 1 || limit > MaxPage {
		limit = defaultPage
	}
	where, args := conditions(q)
	order := `at, source, spool, seq`
	if q.Newest {
		order = `at DESC, source DESC, spool DESC, seq DESC`
	}
	query := `SELECT at, source, spool, seq, line FROM lines WHERE ` + where + ` ORDER BY ` + order + ` LIMIT ?` //nolint:gosec // conditions holds no text of the caller
	rows, err := s.db.QueryContext(ctx, query, append(args, limit+1)...)
	if err != nil {
		return api.LogAnswer{}, fmt.Errorf("find log lines: %w", err)
	}
	defer func() { _ = rows.Close() }()
	answer := api.LogAnswer{Lines: []api.LogLine{}}
	size := 0
	for rows.Next() {
		var l api.LogLine
		var at int64
		var text string
		if err := rows.Scan(&at, &l.Source, &l.Spool, &l.Seq, &text); err != nil {
			return answer, fmt.Errorf("find log lines: %w", err)
		}
		if len(answer.Lines) == limit || size+len(text) > answerSize {
			answer.More = true
			break
		}
		l.At, l.Line = time.Unix(0, at).UTC(), json.RawMessage(text)
		size += len(text)
		answer.Lines = append(answer.Lines, l)
	}
	return answer, rows.Err()
}

// conditions converts a query to SQL. Values from the caller are only in args.
func conditions(q api.LogQuery) (where string, args []any) {
	terms := []string{"1"}
	add := func(term string, values ...any) {
		terms = append(terms, term)
		args = append(args, values...)
	}
	if q.Correlation != "" {
		// The first term is the condition of the index on correlation, which SQLite
		// would not use without it.
		add("correlation <> '' AND correlation = ?", q.Correlation)
	}
	if q.Source != "" {
		add("source = ?", q.Source)
	}
	if len(q.Sources) > 0 {
		list, _ := json.Marshal(q.Sources) // cannot fail for strings
		add("source IN (SELECT value FROM json_each(?))", string(list))
	}
	if !q.Since.IsZero() {
		add("at >= ?", q.Since.UnixNano())
	}
	if !q.Until.IsZero() {
		add("at < ?", q.Until.UnixNano())
	}
	if level := levels[q.Level]; level > 0 {
		add("level >= ?", level)
	}
	if q.Grep != "" {
		phrase := `"` + strings.ReplaceAll(q.Grep, `"`, `""`) + `"`
		add("id IN (SELECT rowid FROM words WHERE words MATCH ?)", phrase)
	}
	if a := q.After; a != nil {
		beyond := "(at, source, spool, seq) > (?,?,?,?)"
		if q.Newest {
			beyond = "(at, source, spool, seq) < (?,?,?,?)"
		}
		add(beyond, a.At.UnixNano(), a.Source, a.Spool, a.Seq)
	}
	return strings.Join(terms, " AND "), args
}

// fairShare is the part of the store, as a divisor, that a source can use without
// losing lines before the others do.
const fairShare = 10

// trimStep is the largest number of lines that one statement deletes, so that writers
// do not have to wait for long.
const trimStep = 2000

// Trim deletes lines that arrived longer ago than age. While the content is larger than
// size, in bytes, it also deletes the oldest lines of the source that uses most, if that
// is more than its fair share, or else the oldest lines of all: a single machine cannot
// displace the lines of the others.
func (s *Store) Trim(ctx context.Context, age time.Duration, size int64) error {
	cutoff := time.Now().Add(-age).UnixNano()
	for {
		used, err := s.Size(ctx)
		if err != nil {
			return err
		}
		gone := int64(0)
		if used > size {
			if gone, err = s.trimLargest(ctx, size/fairShare); err != nil {
				return err
			}
		}
		if gone == 0 {
			before := cutoff
			if used > size {
				before = math.MaxInt64
			}
			// The ids are in the order of arrival, so each step reads a limited number
			// of rows. Rows with an arrival time in the future, from a clock that was
			// wrong, are deleted as well, because they would block the rows behind
			// them.
			gone, err = s.delete(ctx, `SELECT id FROM (SELECT id, got FROM lines ORDER BY id LIMIT ?) WHERE got < ? OR got > ?`, trimStep, before, time.Now().Add(time.Hour).UnixNano())
			if err != nil {
				return err
			}
		}
		if err := sqlite.Shrink(ctx, s.db); err != nil {
			return fmt.Errorf("trim log store: %w", err)
		}
		if gone == 0 || (gone < trimStep && used <= size) {
			return nil
		}
	}
}

// trimLargest deletes the oldest lines of the source that uses most, if that is more
// than share, in bytes. It returns how many lines it deleted.
func (s *Store) trimLargest(ctx context.Context, share int64) (int64, error) {
	var source string
	err := s.db.QueryRowContext(ctx, `SELECT source FROM usage WHERE bytes > ? ORDER BY bytes DESC LIMIT 1`, share).Scan(&source)
	if errors.Is(err, sql.ErrNoRows) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("trim log store: %w", err)
	}
	return s.delete(ctx, `SELECT id FROM lines WHERE source = ? ORDER BY at LIMIT ?`, source, trimStep)
}

// delete deletes the lines whose ids a query selects, and returns how many there were.
func (s *Store) delete(ctx context.Context, ids string, args ...any) (int64, error) {
	res, err := s.db.ExecContext(ctx, `DELETE FROM lines WHERE id IN (`+ids+`)`, args...) //nolint:gosec // ids is constant text of this file
	if err != nil {
		return 0, fmt.Errorf("trim log store: %w", err)
	}
	gone, err := res.RowsAffected()
	if err != nil {
		return 0, fmt.Errorf("trim log store: %w", err)
	}
	return gone, nil
}

// Size returns the size of the content in bytes, without free pages.
func (s *Store) Size(ctx context.Context) (int64, error) {
	size, err := sqlite.Size(ctx, s.db)
	if err != nil {
		return 0, fmt.Errorf("size of log store: %w", err)
	}
	return size, nil
}
