package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// secondWays are command lines that keep working, although another one does the same and is the one to teach.
// pattern finds the second way in a text.
var secondWays = []struct{ line, taught, pattern string }{
	{"rollout create app@1 --to all", "rollout create app --version 1 --to all", `rollout create [^ ]+@`},
	{"rollout create --kind reboot --to all --yes", "agents reboot --to all --yes", `--kind reboot`},
	{"rollout create --kind collect_logs --to all", "agents collect-logs --to all", `--kind collect_logs`},
	{"rollout create redflag --kind update_agent --version 1 --to all", "agents update --version 1 --to all", `--kind update_agent`},
	{"rollout create clean --kind run_module --version 1 --to all", "agents run clean --version 1 --to all", `--kind run_module`},
	{"rollout create patches --kind prefetch_patches --version 1 --to all", "patches prefetch 1 --to all", `--kind prefetch_patches`},
	{"rollout create docker.io/library/nginx --kind prefetch_image --version 1 --to all", "images prefetch nginx:1 --to all", `--kind prefetch_image`},
	{"rollout create app --kind rollback --to all", "rollout rollback r-1 --to all", `--kind rollback`},
	{"rollout cancel r-1", "rollout abort r-1", `rollout cancel\b`},
	{"artifacts list", "artifacts", `redflag artifacts list\b`},
	{"commands list --failed", "commands --failed", `redflag commands list\b`},
	{"agents kiosk-17", "agents show kiosk-17", `redflag agents [a-z]+-\d`},
	{"commands r-1:kiosk-17", "commands show r-1:kiosk-17", `redflag commands r-`},
	{"events 4", "events show 4", `redflag events \d`},
}

func TestSecondWaysAreAccepted(t *testing.T) {
	for _, way := range secondWays {
		require.NoError(t, parse(strings.Fields(way.line)), way.line)
		require.NoError(t, parse(strings.Fields(way.taught)), way.taught)
		require.Regexp(t, way.pattern, "redflag "+way.line)
		require.NotRegexp(t, way.pattern, "redflag "+way.taught)
	}
}

// TestOneWayIsTaught: no help text, hint or guide has a second way. Only the reference may name one.
func TestOneWayIsTaught(t *testing.T) {
	texts := sourcesWithHints(t)
	for path, text := range pages(t) {
		if !strings.Contains(filepath.ToSlash(path), "docs/reference/") {
			texts[path] = text
		}
	}
	for _, c := range visibleCommands(newRoot()) {
		var help strings.Builder
		c.SetOut(&help)
		require.NoError(t, c.Help())
		texts[c.CommandPath()+" --help"] = help.String()
	}
	for _, way := range secondWays {
		pattern := regexp.MustCompile(way.pattern)
		for name, text := range texts {
			if found := pattern.FindString(text); found != "" {
				t.Errorf("%s has %q: write it like redflag %s", name, found, way.taught)
			}
		}
	}
}

// sourcesWithHints returns, by path, the Go files that may advise a command. It leaves out tests.
func sourcesWithHints(t *testing.T) map[string]string {
	t.Helper()
	sources := map[string]string{}
	for dir := range strings.FieldsSeq("agent api cmd consensus internal node policy publish trust") {
		require.NoError(t, filepath.WalkDir(filepath.Join(repository, dir), func(path string, _ fs.DirEntry, err error) error {
			if filepath.Base(path) == "node_modules" {
				return fs.SkipDir
			}
			if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := os.ReadFile(path)
			sources[path] = string(source)
			return err
		}))
	}
	require.Greater(t, len(sources), 100)
	return sources
}
