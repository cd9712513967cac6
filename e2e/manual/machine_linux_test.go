package manual

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/systemdtest"
)

// home is the reader's working directory on every machine.
const home = "/home/reader"

// system runs the commands of a machine: a container, or a virtual machine.
type system interface {
	Command(ctx context.Context, name string, args ...string) *exec.Cmd
}

// machine is a host with an open root shell.
type machine struct {
	system
	*reader
	name, ip string
	root     string        // where the test finds the files of a container
	patience time.Duration // for one command

	keyboard io.Writer
	pipe     *os.File
	screen   *bufio.Reader // reads pipe
}

// failure is the prefix of what the shell prints when a command fails, even inside a pipe, a loop or
// $(…). Exit code 141 is not a failure: grep or awk has read enough.
const failure = "FAILED with exit code"

const shellSetup = `exec 9>&1
set -E -o pipefail
check() { test $1 = 0 -o $1 = 141 || echo "` + failure + ` $*" >&9; }
trap 'check $? "in $BASH_COMMAND"' ERR
mkdir -p ~ && cd
`

// logIn opens the shell, which ends with the machine.
func (m *machine) logIn() {
	m.t.Helper()
	pipe, out, err := os.Pipe()
	require.NoError(m.t, err)
	defer out.Close()
	shell := m.Command(m.t.Context(), "env", "-i", "HOME="+home, "LANG=C.UTF-8", "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "bash")
	shell.Stdout, shell.Stderr = out, out
	m.keyboard, err = shell.StdinPipe()
	require.NoError(m.t, err)
	require.NoError(m.t, shell.Start())
	m.t.Cleanup(func() { _, _ = shell.Wait(), pipe.Close() })
	m.pipe, m.screen = pipe, bufio.NewReader(pipe)
	_, ok := m.try(shellSetup)
	require.True(m.t, ok)
}

// try types commands, answers a question with yes, and reports whether all have succeeded.
func (m *machine) try(commands string) (output string, ok bool) {
	m.t.Helper()
	require.NoError(m.t, m.pipe.SetReadDeadline(time.Now().Add(m.patience)))
	_, err := fmt.Fprintf(m.keyboard, "{ %s\n} <<<yes; check $? at the end; printf '\\0'\n", commands)
	require.NoError(m.t, err)
	output, err = m.screen.ReadString(0)
	require.NoError(m.t, err, "%s$ %s\n%s", m.name, commands, output)
	return strings.Trim(output, "\x00\n"), !strings.Contains(output, failure)
}

// run types commands that have to succeed, and returns their output.
func (m *machine) run(commands string) string {
	m.t.Helper()
	start := time.Now()
	output, ok := m.try(commands)
	m.t.Logf("%s$ %s   (%.1f s)\n%s", m.name, commands, time.Since(start).Seconds(), output)
	if !ok {
		m.t.FailNow()
	}
	m.remember(commands, output)
	return output
}

// await repeats a command until it succeeds with a line that matches a pattern, and returns its output.
func (m *machine) await(command, pattern string) string {
	m.t.Helper()
	want := regexp.MustCompile("(?m)" + pattern)
	for start := time.Now(); ; time.Sleep(m.reader.patience / 400) {
		output, ok := m.try(command)
		if ok && want.MatchString(output) {
			m.t.Logf("%s$ %s   (after %.1f s)\n%s", m.name, command, time.Since(start).Seconds(), output)
			m.remember(command, output)
			return output
		}
		if time.Since(start) > m.patience {
			m.t.Fatalf("waited in vain for %q: %s$ %s\n%s", pattern, m.name, command, output)
		}
	}
}

// start types a command that keeps running, as if in another terminal: in a process group of its
// own, whose shell waits for it after a signal.
func (m *machine) start(command string) {
	m.t.Helper()
	m.run("set -m\n{ trap - ERR; trap : TERM; " + command + "\n} >>" + systemdtest.Log + " 2>&1 &\nset +m")
}

// stop ends the command that was started last, which must still be running.
func (m *machine) stop() {
	m.t.Helper()
	m.run("kill -- -$! && { wait $! || true; }")
}

// write saves a file, as with an editor.
func (m *machine) write(path, text string) {
	m.t.Helper()
	require.NotEmpty(m.t, text, path)
	m.run(fmt.Sprintf("install -D -m 644 /dev/stdin %s <<'END-OF-FILE'\n%s\nEND-OF-FILE", path, text))
}

// path returns where the test finds a file of a container.
func (m *machine) path(name string) string {
	require.NotEmpty(m.t, m.root, "%s is no container", m.name)
	return filepath.Join(m.root, name)
}

// fetch copies files into a directory below home. They come from the test, or from another machine through its path.
func (m *machine) fetch(folder string, files ...string) {
	m.t.Helper()
	for _, file := range files {
		archive, err := exec.CommandContext(m.t.Context(), "tar", "-c", "-C", filepath.Dir(file), filepath.Base(file)).Output()
		require.NoError(m.t, err, file)
		unpack := m.Command(m.t.Context(), "sh", "-c", `mkdir -p "$0" && tar -x --no-same-owner -C "$0"`, filepath.Join(home, folder))
		unpack.Stdin = bytes.NewReader(archive)
		out, err := unpack.CombinedOutput()
		require.NoError(m.t, err, "%s", out)
	}
}

// Readers copy these from the output of a command.
var (
	tokenIn       = regexp.MustCompile(`rf1\.[\w.-]+`).FindString
	rolloutIn     = regexp.MustCompile(`(?m)^r-[0-9A-Z]+`).FindString
	correlationIn = regexp.MustCompile(`\b[0-9a-f]{32}\b`).FindString
	credentialIn  = regexp.MustCompile(`rfc1\.[\w-]+`).FindString
	lineIn        = regexp.MustCompile(`(?ms)^sh -es .*^END$`).FindString
)

// withSystem appends --system to the first row of an enrolment line.
func withSystem(line string) string { return strings.Replace(line, "\n", " --system\n", 1) }
