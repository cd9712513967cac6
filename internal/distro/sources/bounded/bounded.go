// Package bounded reads and unpacks the files of package sources within limits.
//
// It must never present the start of a file as the whole file: it returns an error that names the limit.
package bounded

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"redflag/api"
)

// ErrExceeded is part of every error about a limit.
var ErrExceeded = errors.New("exceeds the limit")

// Limit counts bytes up to a maximum.
type Limit struct {
	Of  string // the subject of the error, such as "one entry"
	Max int64  // bytes

	used int64
}

// Use counts n more bytes, and returns Err.
func (l *Limit) Use(n int) error {
	l.used += int64(n)
	return l.Err()
}

// Err returns an error if the count is above the maximum.
func (l *Limit) Err() error {
	if l.used > l.Max {
		return fmt.Errorf("%s %w of %s", l.Of, ErrExceeded, api.Bytes(l.Max))
	}
	return nil
}

// Reset starts the count anew, for the next entry.
func (l *Limit) Reset() { l.used = 0 }

// Reader returns a reader that counts what it reads, and fails beyond the maximum.
func (l *Limit) Reader(r io.Reader) io.Reader { return reader{r, l} }

type reader struct {
	in    io.Reader
	limit *Limit
}

func (r reader) Read(b []byte) (int, error) {
	n, err := r.in.Read(b)
	if over := r.limit.Use(n); over != nil {
		return 0, over
	}
	return n, err
}

// Reader is Limit.Reader for a limit that applies to one whole file.
func Reader(r io.Reader, of string, limit int64) io.Reader {
	return (&Limit{Of: of, Max: limit}).Reader(r)
}

// Lines calls each for every line of at most limit bytes, until each returns an error. A line that
// a read error has cut short is not passed on.
func Lines(r io.Reader, limit int, each func(line string) error) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, min(limit, 64<<10)), limit)
	for lines.Scan() && lines.Err() == nil {
		if err := each(lines.Text()); err != nil {
			return err
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("one line %w of %s", ErrExceeded, api.Bytes(limit))
	}
	return lines.Err()
}

// Kept returns the limit for the memory of the entries that a reader of lists keeps.
func Kept() *Limit { return &Limit{Of: "the description of the needed packages", Max: 128 << 20} }

// Size estimates the memory of texts, in bytes.
func Size(texts ...string) (n int) {
	const overhead = 48 // the header of a string, and its share of a slice or a map
	for _, t := range texts {
		n += len(t) + overhead
	}
	return n
}
