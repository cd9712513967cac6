package cli

import (
	"context"
	"io"
	"os"
	"time"

	"redflag/internal/base/backoff"
)

// A read of the terminal cannot be cancelled, and takes the next line even if that is meant for a later prompt, such as
// that for a PIN. So the functions of this file read only what has been typed already.

// KeyboardPause is the time between two checks for typed input.
const KeyboardPause = 100 * time.Millisecond

// Keyboard returns in as a file if it is a terminal, and otherwise nil.
func Keyboard(in io.Reader) *os.File {
	if f, ok := in.(*os.File); ok && IsTerminal(f) {
		return f
	}
	return nil
}

// ReadUntil returns a reader of in. If in is a terminal, the reader takes no more input once ctx has ended.
func ReadUntil(ctx context.Context, in io.Reader) io.Reader {
	keyboard := Keyboard(in)
	if keyboard == nil {
		return in
	}
	return readFunc(func(p []byte) (int, error) {
		for backoff.Sleep(ctx, KeyboardPause) {
			if hasInput(keyboard) {
				return keyboard.Read(p)
			}
		}
		return 0, ctx.Err()
	})
}

type readFunc func([]byte) (int, error)

// Read implements io.Reader.
func (f readFunc) Read(p []byte) (int, error) { return f(p) }
