package process

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
)

// Script returns the command that runs a program in its own directory, on Windows also a script.
func Script(program string) Command {
	c := Command{Argv: []string{program}, Dir: filepath.Dir(program)}
	switch filepath.Ext(program) {
	case ".cmd", ".bat": // use a relative path, which has no characters that cmd.exe interprets
		c.Argv = []string{"cmd.exe", "/d", "/c", `.\` + filepath.Base(program)}
	case ".ps1":
		c.Argv = []string{"powershell.exe", "-NoProfile", "-NonInteractive", "-ExecutionPolicy", "Bypass", "-File", program}
	}
	return c
}

const byteOrderMark = "\uFEFF"

// firstLine returns the beginning of a file, up to its first line feed.
func firstLine(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	line, _ := bufio.NewReader(io.LimitReader(f, 512)).ReadString('\n')
	return line
}

// IsScript reports whether a file is meant to name its interpreter.
func IsScript(path string) bool {
	return strings.HasPrefix(strings.TrimPrefix(firstLine(path), byteOrderMark), "#!")
}

// explainStart adds the cause and the remedy to the error of a program that was saved or copied wrongly, as on
// Windows. The system's own words mislead: it calls a script with CRLF "no such file or directory".
func explainStart(program string, err error) error {
	info, errStat := os.Stat(program)
	if runtime.GOOS == "windows" || !filepath.IsAbs(program) || errStat != nil || !info.Mode().IsRegular() {
		return err
	}
	var why string
	switch line := firstLine(program); {
	case strings.HasPrefix(line, byteOrderMark), strings.HasPrefix(line, "\xff\xfe"):
		why = "begins with a byte order mark: save it as UTF-8 without one"
	case strings.HasPrefix(line, "#!") && strings.HasSuffix(line, "\r\n"):
		why = "has the line ends of Windows (CRLF): save it with LF"
	case info.Mode()&0o111 == 0:
		why = "is not executable: chmod +x it"
	case errors.Is(err, syscall.ENOEXEC):
		why = "is no program for this machine: a script needs a first line such as #!/bin/sh"
	case strings.HasPrefix(line, "#!") && errors.Is(err, fs.ErrNotExist):
		why = "needs " + strings.TrimSpace(line[2:]) + ", which this machine does not have"
	default:
		return err
	}
	return fmt.Errorf("%s %s (%w)", filepath.Base(program), why, err)
}
