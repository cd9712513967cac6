package manual

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// bookmark is a reader's place in a page.
type bookmark struct {
	*page
	reader *reader
	t      *testing.T
	path   string
	next   int      // index of the next command
	values []string // pairs of what the page says and what the reader types instead
}

// open starts at the top of a page. A name without a directory refers to a page for operators.
func (r *reader) open(name string) *bookmark {
	r.t.Helper()
	for _, path := range []string{name, "docs/operations/" + name} {
		if p := r.pages[path]; p != nil {
			return &bookmark{page: p, reader: r, t: r.t, path: path}
		}
	}
	r.t.Fatalf("there is no page %s", name)
	return nil
}

// with makes the reader type value where the page has example.
func (b *bookmark) with(example, value string) *bookmark {
	b.t.Helper()
	require.Contains(b.t, b.text, example, b.path)
	b.values = append([]string{example, value}, b.values...)
	return b
}

// skipTo moves to the next command that contains a text.
func (b *bookmark) skipTo(text string) *bookmark {
	b.t.Helper()
	b.next = b.find(text)
	return b
}

// through types the commands up to and including the next one that contains text, and returns that command's output.
func (b *bookmark) through(text string, m *machine) string {
	b.t.Helper()
	return b.typeUntil(b.find(text)+1, m)
}

// onEach is like through, on several machines.
func (b *bookmark) onEach(text string, machines []*machine) {
	b.t.Helper()
	from := b.next
	for _, m := range machines {
		b.next = from
		b.through(text, m)
	}
}

// before types the commands before the next one that contains a text.
func (b *bookmark) before(text string, m *machine) {
	b.t.Helper()
	b.typeUntil(b.find(text), m)
}

// rest types all remaining commands, and returns the output of the last.
func (b *bookmark) rest(m *machine) string {
	b.t.Helper()
	return b.typeUntil(len(b.commands), m)
}

// start is like through, for a last command that keeps running.
func (b *bookmark) start(text string, m *machine) {
	b.t.Helper()
	b.before(text, m)
	m.start(b.take())
}

// fails is like through, for a last command that must end with an exit code other than 0.
func (b *bookmark) fails(text string, m *machine) string {
	b.t.Helper()
	b.before(text, m)
	return m.run("if " + b.take() + "\nthen echo 'this command should have failed'; false; fi")
}

// mayWarn is like through, for a last command that ends with 0, or with 1 for a warning.
func (b *bookmark) mayWarn(text string, m *machine) string {
	b.t.Helper()
	b.before(text, m)
	return m.run("{ " + b.take() + "\n} || test $? = 1")
}

// until is like through, but repeats the last command until it succeeds with a line that matches a pattern.
func (b *bookmark) until(text string, m *machine, pattern string) string {
	b.t.Helper()
	b.before(text, m)
	return m.await(b.take(), pattern)
}

func (b *bookmark) typeUntil(end int, m *machine) (output string) {
	b.t.Helper()
	for b.next < end {
		output = m.run(b.take())
	}
	return output
}

// take returns the next command, for the reader to type. Once a machine has run it, its output is compared with the page.
func (b *bookmark) take() string {
	c := b.commands[b.next]
	typed := b.takeForPipe()
	if c.output != nil {
		b.reader.expected = append(b.reader.expected, expectation{command: typed, output: c.output, values: b.values})
	}
	return typed
}

// takeForPipe is take for a command that the reader joins with another, and so does not see as the page shows it.
func (b *bookmark) takeForPipe() string {
	c := b.commands[b.next]
	c.typed.Store(true)
	b.next++
	return strings.NewReplacer(b.values...).Replace(c.text)
}

func (b *bookmark) find(text string) int {
	b.t.Helper()
	i := slices.IndexFunc(b.commands[b.next:], func(c *command) bool { return strings.Contains(c.text, text) })
	require.NotEqual(b.t, -1, i, "%s has no further command with %q", b.path, text)
	return b.next + i
}
