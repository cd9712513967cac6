package redflag

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const foreignText = "the text is of another program or of a library, which offers nothing else"

// mayReadMessages lists the files that may look into a message, and why.
var mayReadMessages = map[string]string{
	"agent/install/slots/rauc.go":                   foreignText,
	"agent/cluster/nodes/intercepted.go":            foreignText,
	"agent/cluster/nodes/transport.go":              foreignText,
	"agent/packages/dnf/scan.go":                    foreignText,
	"agent/packages/zypper/kept.go":                 foreignText,
	"internal/notify/smtp.go":                       foreignText,
	"cmd/redflag/command/root.go":                   foreignText,
	"agent/fetch/local/refusals.go":                 "it reads the output of a package manager, which passes on no reasons",
	"api/audit_words.go":                            "audit records are stored, so their form never changes",
	"internal/wire/failures/failures.go":            "failures are stored, so the words in this package never change",
	"cmd/redflag/internal/fleet/status_problems.go": "it hides a line that is on the screen already, and expects no particular words",
}

// A decision that depends on a sentence changes silently when the sentence is reworded, here or in another version.
func TestNoDecisionByTheTextOfAnError(t *testing.T) {
	used := map[string]bool{}
	require.NoError(t, fs.WalkDir(os.DirFS("."), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && path != "." && (entry.Name()[0] == '.' || slices.Contains([]string{"node_modules", "e2e", "bench"}, entry.Name())) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			if !matchesMessage(node) {
				continue
			}
			used[path] = true
			if mayReadMessages[path] == "" {
				t.Errorf("%s: use errors.Is or api.ReasonOf", files.Position(node.Pos()))
			}
		}
		return nil
	}))
	for path := range mayReadMessages {
		require.True(t, used[path], "%s no longer needs its exception", path)
	}
}

func TestMatchesOfMessagesAreRecognised(t *testing.T) {
	for code, want := range map[string]bool{
		`strings.Contains(err.Error(), "no room")`:               true,
		`strings.Contains(strings.ToLower(err.Error()), "busy")`: true,
		`strings.HasPrefix(c.Failure.Message, prefix)`:           true,
		`pattern.MatchString(check.Detail)`:                      true,
		`err.Error() == "EOF"`:                                   true,
		`err.Error() != logged`:                                  false,
		`e.Message == ""`:                                        false,
		`strings.Contains(path, "/")`:                            false,
		`strings.ReplaceAll(err.Error(), "\n", "; ")`:            false,
	} {
		expression, err := parser.ParseExpr(code)
		require.NoError(t, err)
		require.Equal(t, want, matchesMessage(expression), code)
	}
}

var matchers = []string{
	"Contains", "HasPrefix", "HasSuffix", "Cut", "CutPrefix", "CutSuffix", "Index", "LastIndex", "EqualFold",
	"MatchString", "FindString", "FindStringSubmatch",
}

// matchesMessage reports whether a node searches in a message, or compares a message with fixed words.
func matchesMessage(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.CallExpr:
		function, ok := node.Fun.(*ast.SelectorExpr)
		return ok && slices.Contains(matchers, function.Sel.Name) && slices.ContainsFunc(node.Args, hasMessage)
	case *ast.BinaryExpr:
		words, ok := node.Y.(*ast.BasicLit)
		compares := node.Op == token.EQL || node.Op == token.NEQ
		return ok && compares && words.Kind == token.STRING && words.Value != `""` && hasMessage(node.X)
	}
	return false
}

// hasMessage reports whether an expression uses the text of an error, or a field that is written for people.
func hasMessage(expression ast.Expr) bool {
	for node := range ast.Preorder(expression) {
		field, ok := node.(*ast.SelectorExpr)
		if ok && slices.Contains([]string{"Error", "Message", "Hint", "Detail", "Summary", "Problem"}, field.Sel.Name) {
			return true
		}
	}
	return false
}
