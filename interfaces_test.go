package redflag

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// maxMethods limits the interfaces of the agent. Two packages with a larger one between them are really one.
const maxMethods = 8

// agentFiles parses the product's files below agent, by the path of their package.
func agentFiles(t *testing.T) map[string][]*ast.File {
	t.Helper()
	all := map[string][]*ast.File{}
	for _, p := range packages(t, "linux") {
		if !within(p.path(), "agent") || isTool(p.path()) {
			continue
		}
		all[p.path()] = parseDir(t, p.Dir)
	}
	return all
}

// parseDir parses the Go files of a directory, without its tests.
func parseDir(t *testing.T, dir string) (files []*ast.File) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	require.NoError(t, err)
	for _, name := range names {
		if !strings.HasSuffix(name, "_test.go") {
			file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
			require.NoError(t, err)
			files = append(files, file)
		}
	}
	return files
}

// importedAs parses the package that a file imports under a name.
func importedAs(t *testing.T, file *ast.File, name string) []*ast.File {
	t.Helper()
	for _, spec := range file.Imports {
		imported := strings.Trim(spec.Path.Value, `"`)
		if path.Base(imported) == name || (spec.Name != nil && spec.Name.Name == name) {
			dir, err := exec.CommandContext(t.Context(), "go", "list", "-find", "-f", "{{.Dir}}", imported).Output()
			require.NoError(t, err)
			return parseDir(t, strings.TrimSpace(string(dir)))
		}
	}
	require.Failf(t, "import not found", "%s in package %s", name, file.Name)
	return nil
}

// methodsOf returns the names of the methods of an interface in a file of pkg, with all that it embeds from any package.
func methodsOf(t *testing.T, expr ast.Expr, file *ast.File, pkg []*ast.File) (names []string) {
	t.Helper()
	switch expr := expr.(type) {
	case *ast.InterfaceType:
		for _, field := range expr.Methods.List {
			if len(field.Names) > 0 {
				names = append(names, field.Names[0].Name)
			} else {
				names = append(names, methodsOf(t, field.Type, file, pkg)...)
			}
		}
	case *ast.IndexExpr:
		return methodsOf(t, expr.X, file, pkg)
	case *ast.SelectorExpr:
		return methodsOf(t, expr.Sel, nil, importedAs(t, file, fmt.Sprint(expr.X)))
	case *ast.Ident:
		for _, declaring := range pkg {
			for node := range ast.Preorder(declaring) {
				if spec, ok := node.(*ast.TypeSpec); ok && spec.Name.Name == expr.Name {
					return methodsOf(t, spec.Type, declaring, pkg)
				}
			}
		}
	}
	return names
}

func TestInterfacesOfTheAgentAreSmall(t *testing.T) {
	for name, files := range agentFiles(t) {
		for _, file := range files {
			for node := range ast.Preorder(file) {
				declared, ok := node.(*ast.InterfaceType)
				if !ok {
					continue
				}
				methods := methodsOf(t, declared, file, files)
				if slices.ContainsFunc(methods, ast.IsExported) { // otherwise no other package can implement or call it
					assert.LessOrEqual(t, len(methods), maxMethods, "%s has an interface with the methods %v", name, methods)
				}
			}
		}
	}
}

func TestEmbeddedInterfacesCount(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "", `package p; import "io"; type a interface{ io.ReadCloser; b }; type b interface{ B() }`, 0)
	require.NoError(t, err)
	assert.Equal(t, []string{"Read", "Close", "B"}, methodsOf(t, ast.NewIdent("a"), file, []*ast.File{file}))
}

func TestDownloadsTakeNoArgumentFromAContext(t *testing.T) {
	all := agentFiles(t)
	for _, name := range []string{"agent/execute", "agent/fetch", "agent/fetch/images"} {
		require.NotEmpty(t, all[name])
		for _, file := range all[name] {
			for node := range ast.Preorder(file) {
				if selector, ok := node.(*ast.SelectorExpr); ok {
					assert.NotContains(t, []string{"WithValue", "WithToken"}, selector.Sel.Name, "%s: pass the value as an argument", name)
				}
			}
		}
	}
}
