package upgrade

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	scriptWord = regexp.MustCompile(`"[^"]*"|\S+`)
	scriptDay  = regexp.MustCompile(`DAY[+-]\d+`)
)

// runScript runs the commands of the CLI in a file. compat/setup.txt explains the format.
func (r released) runScript(path string) {
	for _, line := range scriptLines(r.T, path) {
		r.runLine(line)
	}
}

// scriptLines returns the lines of a script that are neither empty nor comments.
func scriptLines(t *testing.T, path string) (lines []string) {
	t.Helper()
	script, err := os.ReadFile(path)
	require.NoError(t, err)
	for line := range strings.Lines(string(script)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	return lines
}

func (r released) runLine(line string) {
	if command, ok := strings.CutPrefix(line, "? "); ok {
		if _, errOut, err := r.Try(r.arguments(command)...); err != nil {
			r.T.Logf("redflag %s: %v: %s", command, err, errOut[max(0, len(errOut)-300):])
		}
		return
	}
	if command, pattern, ok := strings.Cut(line, " ~ "); ok {
		r.awaitOutput(r.arguments(command), regexp.MustCompile("(?m)"+pattern))
		return
	}
	if args := r.arguments(line); args[0] == "cp" {
		r.copyFiles(args[1], args[2])
		return
	}
	command, file, kept := strings.Cut(line, " > ")
	out := r.Run(r.arguments(command)...)
	if kept {
		require.NoError(r.T, os.WriteFile(r.Path(file), []byte(out+"\n"), 0o600))
	}
}

// arguments splits a command of a script, and replaces its placeholders.
func (r released) arguments(command string) []string {
	args := scriptWord.FindAllString(scriptDay.ReplaceAllStringFunc(command, func(day string) string {
		days, err := strconv.Atoi(strings.TrimPrefix(day, "DAY"))
		require.NoError(r.T, err)
		return time.Now().UTC().AddDate(0, 0, days).Format(time.DateOnly)
	}), -1)
	for i, arg := range args {
		args[i] = strings.ReplaceAll(strings.Trim(arg, `"`), "DIR", r.Dir)
	}
	return args
}

// copyFiles copies the files that match a pattern into a directory.
func (r released) copyFiles(pattern, dir string) {
	files, err := filepath.Glob(pattern)
	require.NoError(r.T, err)
	require.NotEmpty(r.T, files, pattern)
	for _, file := range files {
		content, err := os.ReadFile(file)
		require.NoError(r.T, err)
		require.NoError(r.T, os.WriteFile(filepath.Join(dir, filepath.Base(file)), content, 0o600))
	}
}

// awaitOutput repeats a command until its output matches.
func (r released) awaitOutput(args []string, want *regexp.Regexp) {
	var out, errOut string
	defer func() {
		if !want.MatchString(out) {
			r.T.Logf("last output:\n%s%s", out, errOut)
		}
	}()
	r.Eventually("redflag "+strings.Join(args, " ")+" prints "+want.String(), func() bool {
		out, errOut, _ = r.Try(args...)
		return want.MatchString(out)
	})
}
