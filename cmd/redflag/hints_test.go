package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

var (
	// says matches the functions whose texts end up in a log.
	says = regexp.MustCompile(`^(WithHint|Errorf|Failf|New|Debug|Info|Warn|Error)$`)
	// option matches a flag or a variable, and whose a command that owns the options after it.
	option = regexp.MustCompile(`--[a-z][a-z-]*|REDFLAG_[A-Z_]+`)
	whose  = regexp.MustCompile(`(redflag [a-z]+|publish|create a token|Docker is|registry-mirror|does it read|with tar|dpkg|apt-get|rpm)\b.*`)
)

// The texts that an agent can log name only flags and variables of agents, unless they name the command
// that has the flag.
func TestAgentsNameOnlyTheirOwnFlags(t *testing.T) {
	own := map[string]bool{}
	var collect func(*cobra.Command)
	collect = func(c *cobra.Command) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			own["--"+f.Name], own["REDFLAG_"+strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))] = true, true
		})
		for _, sub := range c.Commands() {
			collect(sub)
		}
	}
	agent, _, err := newRoot().Find([]string{"agent"})
	require.NoError(t, err)
	collect(agent)
	require.False(t, own["--server"])

	named := 0
	check := func(path string, n ast.Node) {
		switch n := n.(type) {
		case *ast.CompositeLit: // only api.MemberClient keeps the hints for operators out
			if of, ok := n.Type.(*ast.SelectorExpr); ok && of.Sel.Name == "Client" {
				require.NotEqual(t, "api", of.X.(*ast.Ident).Name, "%s must use api.MemberClient", path)
			}
		case *ast.CallExpr:
			if f, ok := n.Fun.(*ast.SelectorExpr); !ok || !says.MatchString(f.Sel.Name) {
				return
			}
			for _, arg := range n.Args {
				for _, o := range option.FindAllString(whose.ReplaceAllString(literals(arg), ""), -1) {
					named++
					if !own[o] {
						t.Errorf("%s names %s, which agents do not have", path, o)
					}
				}
			}
		}
	}
	// The code of agents, and of the routes that they call.
	for _, pattern := range []string{
		"agent", "p2p", "payload", "ratelimit", "regions", "api/client*.go", "api/enrol.go", "trust/*.go", "trust/pki",
		"internal/base/durable", "internal/net/outbound", "internal/containers/registry", "internal/base/telemetry",
		"node/polls", "node/swarms", "node/mirror", "node/members/member*.go", "node/members/enrol*.go", "node/web/http.go",
	} {
		roots, err := filepath.Glob("../../" + pattern)
		require.NoError(t, err)
		require.NotEmpty(t, roots, pattern)
		for _, root := range roots {
			require.NoError(t, filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
				if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
					return err
				}
				file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
				if err != nil {
					return err
				}
				for n := range ast.Preorder(file) {
					check(path, n)
				}
				return nil
			}))
		}
	}
	require.Greater(t, named, 10, "the test finds the hints")
}

// literals returns the text of a string literal, or of a sum of them.
func literals(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		return e.Value
	case *ast.BinaryExpr:
		return literals(e.X) + literals(e.Y)
	}
	return ""
}
