package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const accepted = `[{"id": "GO-2026-6894", "module": "github.com/anacrolix/torrent", "version": "v1.61.0", "reason": "guarded", "tests": ["p.TestGuard"]}]`

// report returns a shortened report on the real binary. It has the code of GO-2026-6894, and only the package of GO-2026-5158.
func report(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("testdata/report.json")
	require.NoError(t, err)
	return string(text)
}

func judge(t *testing.T, exceptions, report string) error {
	t.Helper()
	file := filepath.Join(t.TempDir(), "exceptions.json")
	require.NoError(t, os.WriteFile(file, []byte(exceptions), 0o600))
	return run(file, strings.NewReader(report), io.Discard)
}

func TestExceptionCoversOneFinding(t *testing.T) {
	require.NoError(t, judge(t, accepted, report(t)))
	for name, exceptions := range map[string]string{
		"none":            "[]",
		"another version": strings.Replace(accepted, "v1.61.0", "v1.60.0", 1),
		"another module":  strings.Replace(accepted, "torrent", "dht", 1),
		"another ID":      strings.Replace(accepted, "6894", "6895", 1),
	} {
		require.ErrorIs(t, judge(t, exceptions, report(t)), errVulnerable, name)
	}
	second := strings.Replace(report(t), `otel/propagation"`, `otel/propagation","function":"Extract"`, 1)
	require.ErrorIs(t, judge(t, accepted, second), errVulnerable)
}

func TestBadInputDoesNotPass(t *testing.T) {
	whole := report(t)
	firstLine, _, _ := strings.Cut(whole, "\n")
	for name, text := range map[string]string{"empty": "", "no database": firstLine, "cut": whole[:len(whole)-10], "text": "No vulnerabilities found."} {
		require.ErrorContains(t, judge(t, accepted, text), "read the report", name)
	}
	require.ErrorContains(t, judge(t, strings.Replace(accepted, `"p.TestGuard"`, "", 1), whole), "needs a reason and tests")
}

// An exception must go with the version that it is for, and must not outlive its tests.
func TestExceptionsAreCurrent(t *testing.T) {
	const repository = "../.."
	exceptions, err := readExceptions("../vulnerabilities.json")
	require.NoError(t, err)
	modules, err := os.ReadFile(filepath.Join(repository, "go.mod"))
	require.NoError(t, err)
	for _, e := range exceptions {
		require.Contains(t, string(modules), "\t"+e.Module+" "+e.Version, "delete the exception for %s", e.ID)
		for _, test := range e.Tests {
			dir, name, _ := strings.Cut(test, ".")
			require.Contains(t, testSource(t, filepath.Join(repository, dir)), "func "+name+"(")
		}
	}
}

func testSource(t *testing.T, dir string) (all string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	require.NoError(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		all += string(text)
	}
	return all
}
