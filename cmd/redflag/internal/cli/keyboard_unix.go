//go:build unix

package cli

import (
	"bytes"
	"os"

	"golang.org/x/sys/unix"
)

// hasInput reports whether a read of the terminal would return at once. A job in the background has no input, because the
// shell stops such a job when it reads.
func hasInput(keyboard *os.File) bool {
	fd := int(keyboard.Fd())
	if foreground, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP); err == nil && foreground != unix.Getpgrp() {
		return false
	}
	var readable unix.FdSet // macOS cannot poll a terminal
	readable.Set(fd)
	n, err := unix.Select(fd+1, &readable, nil, nil, &unix.Timeval{})
	return err == nil && n > 0
}

// PressedEnter discards what has been typed at the terminal, and reports whether that included Enter. It does not wait.
func PressedEnter(keyboard *os.File) (pressed bool) {
	line := make([]byte, 256)
	for hasInput(keyboard) {
		n, err := keyboard.Read(line)
		if err != nil { // Ctrl-D, or the terminal is closed
			break
		}
		pressed = pressed || bytes.ContainsAny(line[:n], "\r\n")
	}
	return pressed
}
