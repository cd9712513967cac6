package cli

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"redflag/api"
)

// barWidth is the number of cells of a progress bar.
const barWidth = 30

// Bar shows the progress of consecutive steps: as a bar on a terminal, and elsewhere as
// one line at the start and one at the end of each step.
type Bar struct {
	out   io.Writer
	live  bool
	step  string
	last  time.Time
	start time.Time
}

// NewBar returns a Bar that writes to out.
func NewBar(out io.Writer) *Bar {
	out = Raw(out)
	f, ok := out.(*os.File)
	return &Bar{out: out, live: ok && IsTerminal(f)}
}

// Update shows the progress of a step in bytes.
func (b *Bar) Update(step string, done, total int64) {
	b.show(step, done, total, fmt.Sprintf("%s of %s", api.Bytes(done), api.Bytes(total)))
}

// Sum is the progress of a step through several files. What is written to it counts for the current file. It is safe for
// concurrent use.
type Sum struct {
	bar  *Bar
	step string

	mu                     sync.Mutex
	total, before, current int64 // bytes
}

// Sum begins a step through files of a total size.
func (b *Bar) Sum(step string, total int64) *Sum { return &Sum{bar: b, step: step, total: total} }

// Write implements io.Writer.
func (s *Sum) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current += int64(len(b))
	s.bar.Update(s.step, min(s.before+s.current, s.total-1), s.total)
	return len(b), nil
}

// Next ends the current file, which had a size. With 0 the file begins again.
func (s *Sum) Next(size int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.before, s.current = s.before+size, 0
	s.bar.Update(s.step, s.before, s.total)
}

// Count shows the progress of a step that counts things, such as files or machines.
func (b *Bar) Count(step string, done, total int64) {
	b.show(step, done, total, fmt.Sprintf("%d of %d", done, total))
}

func (b *Bar) show(step string, done, total int64, amount string) {
	now := time.Now()
	fresh, complete := step != b.step, done >= total
	if fresh {
		b.step, b.start = step, now
	}
	if !b.live {
		if fresh && !complete {
			fmt.Fprintf(b.out, "%s: started\n", step)
		}
		if complete {
			fmt.Fprintf(b.out, "%s: done in %s\n", step, Span(now.Sub(b.start)))
			b.step = ""
		}
		return
	}
	if !fresh && !complete && now.Sub(b.last) < 100*time.Millisecond {
		return
	}
	b.last = now
	fmt.Fprintf(b.out, "\r\x1b[K%-8s %s %s", step, Cells(done, total), share(done, total, amount))
	if complete {
		fmt.Fprintln(b.out)
		b.step = ""
	}
}

// Done ends the line of an interrupted bar.
func (b *Bar) Done() {
	if b.live && b.step != "" {
		fmt.Fprintln(b.out)
	}
}

// EraseBar clears the current line of a terminal for a question. A bar returns with its next update.
func EraseBar(out io.Writer) {
	if b := NewBar(out); b.live {
		fmt.Fprint(b.out, "\r\x1b[K")
	}
}

// Cells renders progress as a bar of fixed width.
func Cells(done, total int64) string {
	n := 0
	if total > 0 {
		n = int(min(done, total) * barWidth / total)
	}
	return "[" + strings.Repeat("#", n) + strings.Repeat(".", barWidth-n) + "]"
}

func share(done, total int64, amount string) string {
	if total <= 1 {
		return ""
	}
	return fmt.Sprintf("%5s  %s", Percent(min(done, total), total), amount)
}
