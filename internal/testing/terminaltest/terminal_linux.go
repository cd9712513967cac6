package terminaltest

import (
	"os"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// Terminal is a pseudo-terminal.
type Terminal struct {
	// Input is the standard input for the program under test.
	Input *os.File

	t    *testing.T
	keys *os.File
}

// New opens a terminal, which is closed when the test ends.
func New(t *testing.T) *Terminal {
	t.Helper()
	keys := open(t, "/dev/ptmx")
	require.NoError(t, unix.IoctlSetPointerInt(int(keys.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(keys.Fd()), unix.TIOCGPTN)
	require.NoError(t, err)
	return &Terminal{Input: open(t, "/dev/pts/"+strconv.Itoa(int(number))), t: t, keys: keys}
}

func open(t *testing.T, path string) *os.File {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = f.Close() })
	return f
}

// Type enters text as a person would.
func (term *Terminal) Type(text string) {
	term.t.Helper()
	_, err := term.keys.WriteString(text)
	require.NoError(term.t, err)
}

// HangUp closes the terminal's window.
func (term *Terminal) HangUp() {
	term.t.Helper()
	require.NoError(term.t, term.keys.Close())
}
