package redflag

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// maxMethods limits the interfaces of the agent. Two packages with a larger one between them are really one.
const maxMethods = 8

// largeInterfaces are the exceptions, with their reasons.
var largeInterfaces = map[string]string{
	"agent/install.installer": "only its own package implements and uses it",
	"agent/fetch/swarm.peers": "it hides the types of p2p from the compiler, and no other package of the agent sees it",
	"agent/packages.Manager":  "it is the sum of four roles that each package manager has, each within the limit",
	"agent/packages.Plugin":   "it is a Manager",
}

// agentFiles parses the product's files below agent, by the path of their package.
func agentFiles(t *testing.T) map[string][]*ast.File {
	t.Helper()
	all := map[string][]*ast.File{}
	for _, p := range packages(t, "linux") {
		if !within(p.path(), "agent") || isTool(p.path()) {
			continue
		}
		names, err := filepath.Glob(filepath.Join(p.Dir, "*.go"))
		require.NoError(t, err)
		for _, name := range names {
			if !strings.HasSuffix(name, "_test.go") {
				file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
				require.NoError(t, err)
				all[p.path()] = append(all[p.path()], file)
			}
		}
	}
	return all
}

// countMethods counts the methods of an interface, with those that it embeds from its own package.
func countMethods(of *ast.InterfaceType, inPackage map[string]*ast.InterfaceType) (n int) {
	for _, field := range of.Methods.List {
		if name, ok := field.Type.(*ast.Ident); ok && inPackage[name.Name] != nil {
			n += countMethods(inPackage[name.Name], inPackage)
		} else {
			n++
		}
	}
	return n
}

func TestInterfacesOfTheAgentAreSmall(t *testing.T) {
	exceptions := 0
	for path, files := range agentFiles(t) {
		interfaces := map[string]*ast.InterfaceType{}
		for _, file := range files {
			for node := range ast.Preorder(file) {
				if spec, ok := node.(*ast.TypeSpec); ok {
					interfaces[spec.Name.Name], _ = spec.Type.(*ast.InterfaceType)
				}
			}
		}
		for name, declared := range interfaces {
			if declared == nil || countMethods(declared, interfaces) <= maxMethods {
				continue
			}
			exceptions++
			assert.Contains(t, largeInterfaces, path+"."+name, "it has more than %d methods", maxMethods)
		}
	}
	assert.Len(t, largeInterfaces, exceptions, "remove the exceptions that are no longer needed")
}

func TestDownloadsTakeNoArgumentFromAContext(t *testing.T) {
	all := agentFiles(t)
	for _, path := range []string{"agent/execute", "agent/fetch", "agent/fetch/images"} {
		require.NotEmpty(t, all[path])
		for _, file := range all[path] {
			for node := range ast.Preorder(file) {
				if selector, ok := node.(*ast.SelectorExpr); ok {
					assert.NotEqual(t, "WithValue", selector.Sel.Name, "%s: pass the value as an argument", path)
				}
			}
		}
	}
}
