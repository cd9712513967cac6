package patches

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"redflag/cmd/redflag/internal/cli"
)

// none is the answer for an empty list.
const none = "none"

// question is something that patches setup needs to know.
type question struct {
	intro    string // the line before the question, with an example
	text     string
	flag     string // that answers it
	given    string // the value of the flag, or ""
	fallback string // the default
	// take checks an answer, and keeps it.
	take func(answer string) error
}

// dialogue gets answers from flags, defaults or the standard input.
type dialogue struct {
	cmd   *cobra.Command
	yes   bool
	lines *bufio.Scanner

	earlier answers
	// secret belongs to the answer that is being taken.
	secret string
}

// take passes an answer to its question, and keeps it in case the setup fails later.
func (d *dialogue) take(q *question, text string) error {
	d.secret = ""
	if earlier := d.earlier.byQuestion[q.text]; earlier.Text == text {
		d.secret = earlier.Secret
	}
	if err := q.take(text); err != nil {
		delete(d.earlier.byQuestion, q.text) // its password may be the mistake
		return err
	}
	return d.earlier.keep(q, answer{Text: text, Secret: d.secret})
}

// ask gets an answer that q takes. On a terminal it asks again after a wrong one.
func (d *dialogue) ask(ctx context.Context, q question) error {
	offered := cmp.Or(d.earlier.byQuestion[q.text].Text, q.fallback)
	if q.given != "" || d.yes {
		return about("--"+q.flag, d.take(&q, cmp.Or(q.given, offered)))
	}
	if q.intro != "" {
		fmt.Fprintf(d.cmd.ErrOrStderr(), "\n%s\n", cli.Plain(q.intro))
	}
	prompt := q.text + " "
	if offered != "" {
		prompt += "[" + masked(offered) + "] "
	}
	for {
		fmt.Fprint(d.cmd.ErrOrStderr(), cli.Plain(prompt))
		answer, err := untilInterrupt(ctx, d.readLine)
		if err != nil {
			fmt.Fprintln(d.cmd.ErrOrStderr())
			return cmp.Or(ctx.Err(), cli.Usagef("the input ended before this question was answered\n  next: give the answer with --%s, or pass --yes to accept the defaults", q.flag))
		}
		if isOneOf(answer, "", "y", "yes", "ok") {
			answer = offered
		}
		err = d.take(&q, strings.Trim(answer, `"`))
		if err == nil || d.terminal() == nil {
			return err
		}
		cli.Report(d.cmd.ErrOrStderr(), err)
	}
}

// agrees asks a question that only a typed yes affirms.
func (d *dialogue) agrees(ctx context.Context, text string) bool {
	if d.yes || d.terminal() == nil {
		return false
	}
	fmt.Fprint(d.cmd.ErrOrStderr(), text+" [no] ")
	answer, err := untilInterrupt(ctx, d.readLine)
	return err == nil && isOneOf(answer, "y", "yes")
}

// terminal returns the standard input if a person types there, or nil.
func (d *dialogue) terminal() *os.File {
	if f, ok := d.cmd.InOrStdin().(*os.File); ok && cli.IsTerminal(f) {
		return f
	}
	return nil
}

func (d *dialogue) readLine() (string, error) {
	if d.lines == nil {
		d.lines = bufio.NewScanner(d.cmd.InOrStdin())
	}
	if !d.lines.Scan() {
		return "", cmp.Or(d.lines.Err(), io.EOF)
	}
	return strings.TrimSpace(d.lines.Text()), nil
}

// askSecret reads a line from the terminal without showing it, unless an earlier setup has got it for the same answer.
func (d *dialogue) askSecret(ctx context.Context, prompt string) (string, error) {
	if d.secret != "" {
		return d.secret, nil
	}
	fd := int(d.terminal().Fd())
	before, err := term.GetState(fd)
	if err != nil {
		return "", err
	}
	fmt.Fprint(d.cmd.ErrOrStderr(), prompt)
	secret, err := untilInterrupt(ctx, func() (string, error) {
		b, err := term.ReadPassword(fd)
		return string(b), err
	})
	fmt.Fprintln(d.cmd.ErrOrStderr())
	d.secret = secret
	return secret, cmp.Or(err, term.Restore(fd, before)) // an interrupted read has left the echo off
}

// untilInterrupt lets Ctrl-C end the wait for a read. The read itself then ends with the process.
func untilInterrupt(ctx context.Context, read func() (string, error)) (string, error) {
	if ctx.Err() != nil {
		return "", ctx.Err()
	}
	var line string
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		line, err = read()
	}()
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case <-done:
		return line, err
	}
}

func isOneOf(answer string, words ...string) bool {
	return slices.Contains(words, strings.ToLower(answer))
}

// itemsOf splits an answer that is a list.
func itemsOf(answer string) []string {
	if isOneOf(answer, "", none, "no", "n") {
		return nil
	}
	return slices.DeleteFunc(splitLists([]string{answer}), func(item string) bool { return item == "and" })
}

// answerOf is the reverse of itemsOf.
func answerOf(items []string) string { return cmp.Or(strings.Join(items, ","), none) }
