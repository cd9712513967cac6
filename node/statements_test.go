package node

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each message between agents and nodes is in the table of docs/reference/checks.md that says who may state
// what, and each row names tests that exist.
func TestEveryMessageHasACheck(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../docs/reference/checks.md")
	require.NoError(t, err)
	_, table, found := strings.Cut(string(text), "\n## Who may state what\n")
	require.True(t, found)
	table, _, _ = strings.Cut(table, "\n## ")
	quoted := regexp.MustCompile("`([^`]+)`")
	var paths []string
	rows := 0
	for line := range strings.Lines(table) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), " | ")
		if len(cells) != 4 || !strings.Contains(cells[3], "`") {
			continue
		}
		rows++
		for _, m := range quoted.FindAllStringSubmatch(cells[0], -1) {
			if strings.HasPrefix(m[1], "/v1/") {
				paths = append(paths, m[1])
			}
		}
		folder, tests := "", 0
		for _, m := range quoted.FindAllStringSubmatch(cells[3], -1) {
			if !strings.HasPrefix(m[1], "Test") {
				folder = filepath.Join("..", m[1])
				continue
			}
			tests++
			require.True(t, hasTest(t, folder, m[1]), "%s has no %s", folder, m[1])
		}
		require.NotZero(t, tests, line)
	}
	require.Greater(t, rows, 10)
	for _, r := range (&Node{}).routes() {
		if r.Caller.OnAPI() {
			continue // an operator signs these
		}
		_, path, _ := strings.Cut(r.Pattern, " ")
		covered := false
		for _, p := range paths {
			covered = covered || strings.HasPrefix(path, p)
		}
		require.True(t, covered, "say in docs/reference/checks.md who may state what with %s", r.Pattern)
	}
}

func hasTest(t *testing.T, folder, name string) bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(folder, "*_test.go"))
	require.NoError(t, err)
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		if strings.Contains(string(source), "func "+name+"(") {
			return true
		}
	}
	return false
}
