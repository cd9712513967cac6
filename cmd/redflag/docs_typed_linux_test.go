package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// excuses are the failures that a correct command of a page can have on the test's machine.
var excuses = regexp.MustCompile(strings.Join([]string{
	`^exit 3\n`,      // the example's machine, artifact or rollout is not here
	`^exit 6\n`,      // it exists already, or needs a step that is no call of redflag
	`^exit [12]\n\n`, // a report, whose exit code says what it has found
	`no such file or directory|does not exist|holds no identity|there are no signing keys`, // the reader's files
	`no agent matches|no agent in the pool`,                                                // the reader's labels
	`redflag: missing --version`,                                                           // a patch set: there are no package sources to approve one from
	`lookup \S+|not been booted with systemd`,                                              // other hosts, and a service manager
}, "|"))

// TestDocumentsWorkWithThePackage types the calls of redflag of each page, in their order, on a new
// machine that has the real package and a small cluster. Each has to succeed or to have one of the
// excuses. Tests in e2e run the pages that are whole procedures, and accept no excuse.
func TestDocumentsWorkWithThePackage(t *testing.T) {
	debs, _ := filepath.Glob(filepath.Join(repository, "dist", "redflag_*_"+runtime.GOARCH+".deb"))
	if len(debs) == 0 {
		t.Skip("there is no .deb for this machine; run: make package")
	}
	if out, err := exec.Command("unshare", "--net", "--mount", "sh", "-c", "ip link && dpkg --version").CombinedOutput(); err != nil {
		t.Skipf("needs root, ip and dpkg: %s", out)
	}
	for path, text := range pages(t) {
		calls, files := callsOf(text), packagedFile.FindAllString(text, -1)
		if len(calls)+len(files) == 0 || strings.Contains(path, "/examples/") {
			continue
		}
		t.Run(strings.TrimPrefix(path, repository+"/"), func(t *testing.T) {
			t.Parallel()
			results := strings.Split(onNewMachine(t, debs[0], "ls -d . "+strings.Join(files, " ")+"\n"+strings.Join(calls, "\n")), "\x00")[1:]
			require.Len(t, results, len(calls))
			for i, result := range results {
				switch {
				case strings.HasPrefix(result, "exit 0\n"):
				case excuses.MatchString(result):
					t.Logf("excused: %s\n%s", calls[i], result)
				default:
					t.Errorf("%s\n%s", calls[i], result)
				}
			}
		})
	}
}

var packagedFile = regexp.MustCompile(`/usr/share/doc/redflag/[\w./-]*\w|/etc/redflag/[\w.]*example`)

// callsOf returns a line for testdata/machine.sh for each call of redflag in the blocks of a page.
func callsOf(text string) (calls []string) {
	for _, line := range codeLines(text) {
		for _, command := range words(line) {
			if args, ok := redflagOf(command); ok && !slices.Contains(args, "$@") {
				calls = append(calls, callOf(args))
			}
		}
	}
	return calls
}

var exampleHost = regexp.MustCompile(`\d+\.\d+\.\d+\.\d+:`)

func callOf(args []string) string {
	call := "finishes"
	cmd, _, _ := newRoot().Find(args)
	if slices.Contains([]string{"node", "agent", "dashboard", "demo", "notify"}, pathOf(cmd)) {
		call = "starts"
	}
	for _, arg := range args {
		if !slices.Contains([]string{"…", "--watch", "--follow"}, arg) { // waves and windows can take days
			arg = exampleHost.ReplaceAllString(arg, "127.0.0.1:")
			call += ` "` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "`", "\\`").Replace(arg) + `"`
		}
	}
	return call
}

// onNewMachine runs a script after testdata/machine.sh, with no network but its own loopback.
func onNewMachine(t *testing.T, deb, script string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", "--mount", "--net", "--pid", "--fork", "--kill-child",
		"bash", "testdata/machine.sh", t.TempDir(), deb, script)
	cmd.Env = []string{"HOME=/home/reader", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

// TestDocumentsBuildWhatThereIs tries the commands for make and go of all pages in this checkout,
// as dry runs: some take hours.
func TestDocumentsBuildWhatThereIs(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip(err)
	}
	dryMake, dryGo := []string{"make", "--dry-run", "--old-file=sim-check"}, []string{"go", "list", "-find"} // make would run that one
	for path, text := range pages(t) {
		lines := append(codeLines(text), regexp.MustCompile("`(make|go test|go run) [^`]+`").FindAllString(text, -1)...)
		for _, line := range lines {
			for _, command := range words(strings.Join(strings.Fields(strings.Trim(line, "`")), " ")) {
				command = slices.DeleteFunc(command, func(w string) bool { return strings.Contains(w, "=") })
				dir := slices.IndexFunc(command, func(w string) bool { return strings.HasPrefix(w, "./") })
				switch {
				case len(command) > 1 && command[0] == "make":
					dryMake = append(dryMake, command[1:]...)
				case dir > 0 && command[0] == "go":
					dryGo = append(dryGo, command[dir])
					if i := slices.Index(command, "-run"); i > 0 && command[i+1] != "^$" {
						require.True(t, hasTest(t, command[dir], command[i+1]), "%s: %s finds no test", path, line)
					}
				}
			}
		}
	}
	for _, args := range [][]string{dryMake, dryGo} {
		require.Greater(t, len(args), 10)
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Dir = repository
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
}

// hasTest reports whether a pattern of go test -run matches a test in dir.
func hasTest(t *testing.T, dir, pattern string) bool {
	t.Helper()
	pattern, _, _ = strings.Cut(pattern, "/")
	files, err := filepath.Glob(filepath.Join(repository, dir, "*_test.go"))
	require.NoError(t, err)
	return slices.ContainsFunc(files, func(file string) bool {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		return slices.ContainsFunc(regexp.MustCompile(`Test\w+`).FindAllString(string(source), -1), regexp.MustCompile(pattern).MatchString)
	})
}

// Each line of the commented configuration files works without its comment sign.
func TestExampleConfigurations(t *testing.T) {
	for _, role := range []string{"agent", "node"} {
		text, err := os.ReadFile(filepath.Join(repository, "packaging", role+".yaml.example"))
		require.NoError(t, err)
		file := filepath.Join(t.TempDir(), "config.yaml")
		require.NoError(t, os.WriteFile(file, regexp.MustCompile(`(?m)^#\b`).ReplaceAll(text, nil), 0o600))
		cmd, _, err := newRoot().Find([]string{role})
		require.NoError(t, err)
		require.NoError(t, cmd.ParseFlags([]string{"--config", file}))
		require.NoError(t, layer(cmd))
		require.Equal(t, "eu-west", cmd.Flag("region").Value.String())
	}
}
