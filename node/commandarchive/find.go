package commandarchive

import (
	"context"
	"fmt"
	"math"
	"strings"

	"redflag/api"
)

// maxPage is the size from which a page is full, in bytes of JSON. Pages are sent to
// other nodes, in responses of at most api.MaxBody.
const maxPage = api.MaxBody / 2

// Query selects a page of the archive. Every field that is set must match.
type Query struct {
	Filter api.CommandList `json:"filter"`
	ID     string          `json:"id,omitempty"` // of one command; set Filter.Agent as well, which has an index
	Before uint64          `json:"before"`       // log index; 0 starts at the newest
	Limit  int             `json:"limit"`        // number of records
}

// Page contains records, newest first.
type Page struct {
	Records []Record `json:"records"`
	// More reports whether there may be further records. Their query has Before set
	// to Next.
	Next uint64 `json:"next"`
	More bool   `json:"more"`
}

// Find returns a page of records. Commands that finished at the same log index are
// always on the same page, so a page may have more records than the limit.
func (a *Archive) Find(ctx context.Context, q Query) (Page, error) {
	var p Page
	where, args := conditions(q)
	//nolint:gosec // conditions contains no text from the caller
	rows, err := a.db.QueryContext(ctx, `SELECT position, cursor, command FROM commands WHERE `+where+` ORDER BY position DESC, id`, args...)
	if err != nil {
		return p, fmt.Errorf("search archive: %w", err)
	}
	defer func() { _ = rows.Close() }()
	size := 0
	for rows.Next() {
		var position int64
		var r Record
		var packed []byte
		if err := rows.Scan(&position, &r.Cursor, &packed); err != nil {
			return p, fmt.Errorf("search archive: %w", err)
		}
		r.Index = uint64(position)
		if n := len(p.Records); (n >= q.Limit || size >= maxPage) && n > 0 && r.Index != p.Records[n-1].Index {
			p.Next, p.More = p.Records[n-1].Index, true
			break
		}
		length, err := unpack(packed, &r.Command)
		if err != nil {
			return p, fmt.Errorf("search archive: %w", err)
		}
		size += length
		p.Records = append(p.Records, r)
	}
	if err := rows.Err(); err != nil {
		return p, fmt.Errorf("search archive: %w", err)
	}
	return p, nil
}

// conditions converts a query to SQL, with the same result as CommandList.Matches without Failed and SkipReads.
// Values from the caller are only in args.
func conditions(q Query) (where string, args []any) {
	before := int64(math.MaxInt64)
	if q.Before != 0 {
		before = int64(min(q.Before, math.MaxInt64))
	}
	terms, args := []string{"position < ?"}, []any{before}
	for _, t := range []struct{ column, value string }{
		{"id", q.ID},
		{"rollout", q.Filter.Rollout},
		{"agent", q.Filter.Agent},
		{"artifact", q.Filter.Artifact},
		{"correlation", q.Filter.Correlation},
		{"state", string(q.Filter.State)},
		{"class", string(q.Filter.Class)},
	} {
		if t.value != "" {
			terms, args = append(terms, t.column+" = ?"), append(args, t.value)
		}
	}
	if !q.Filter.Since.IsZero() {
		terms, args = append(terms, "created >= ?"), append(args, q.Filter.Since.UnixNano())
	}
	if !q.Filter.Until.IsZero() {
		terms, args = append(terms, "created < ?"), append(args, q.Filter.Until.UnixNano())
	}
	return strings.Join(terms, " AND "), args
}
