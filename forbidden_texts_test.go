package redflag

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A check that forbids a sentence passes for ever once the sentence is reworded. docs/testing.md says what to check instead.
func TestNoTestForbidsASentence(t *testing.T) {
	checks := 0
	require.NoError(t, fs.WalkDir(os.DirFS("."), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && path != "." && (entry.Name()[0] == '.' || entry.Name() == "node_modules") {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, "_test.go") {
			return nil
		}
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			text := forbiddenBy(node)
			if text == nil {
				continue
			}
			checks++
			if hasSentence(text) {
				t.Errorf("%s: forbid a code, a JSON field or a constant instead of these words", files.Position(text.Pos()))
			}
		}
		return nil
	}))
	require.NotZero(t, checks)
}

func TestSentencesAreRecognised(t *testing.T) {
	for code, want := range map[string]bool{
		`require.NotContains(t, out, "warning: region")`:           true,
		`assert.NotRegexp(t, name+" is (too )?old", out)`:          true,
		`!strings.Contains(out, "none yet")`:                       true,
		`require.False(t, strings.Contains(out, "peer banned"))`:   true,
		`require.NotContains(t, run("a b"), "secret", "any why")`:  false,
		`require.NotContains(t, out, "redflag keys add")`:          false,
		`require.NotContains(t, log, telemetry.MessagePeerBanned)`: false,
	} {
		check, err := parser.ParseExpr(code)
		require.NoError(t, err)
		require.Equal(t, want, hasSentence(forbiddenBy(check)), code)
	}
}

// forbiddenBy returns the text that a check forbids, or nil if the node is no such check.
func forbiddenBy(node ast.Node) ast.Expr {
	if not, ok := node.(*ast.UnaryExpr); ok && not.Op == token.NOT {
		return argument(not.X, "Contains", 1)
	}
	if text := argument(node, "NotContains", 2); text != nil {
		return text
	}
	if condition := argument(node, "False", 1); condition != nil {
		return argument(condition, "Contains", 1)
	}
	return argument(node, "NotRegexp", 1)
}

// argument returns an argument of a call of the named function, or nil if the node is no such call.
func argument(node ast.Node, function string, index int) ast.Expr {
	call, ok := node.(*ast.CallExpr)
	if !ok || index >= len(call.Args) {
		return nil
	}
	if name, ok := call.Fun.(*ast.SelectorExpr); !ok || name.Sel.Name != function {
		return nil
	}
	return call.Args[index]
}

var twoWords = regexp.MustCompile(`[a-z][:,;]? \(?[a-z]`)

// hasSentence reports whether an expression spells out several words. A command is no sentence, because it never changes.
func hasSentence(text ast.Expr) bool {
	switch text := text.(type) {
	case *ast.BinaryExpr:
		return hasSentence(text.X) || hasSentence(text.Y)
	case *ast.BasicLit:
		return twoWords.MatchString(text.Value) && !strings.HasPrefix(text.Value, `"redflag `)
	}
	return false
}
