package redflag

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// dialling lists the files that may open a connection on a node, and to whom. None of them can reach a machine by what a
// machine has said. Do not add one for a node: use mesh.Port.Dial.
var dialling = map[string]string{
	"node/mesh/dial.go": "other nodes, and it refuses any other address",

	"node/identity/join.go":                "the nodes of --join",
	"node/identity/other_cluster.go":       "the nodes of --join",
	"node/members/reachable.go":            "a node that joins with a valid token for nodes",
	"node/mirror/outward.go":               "the sources and registries that an operator has allowed",
	"internal/oidc/issuer/issuer.go":       "the providers that an operator has added",
	"internal/base/telemetry/otlp/post.go": "the collector that an operator has set",

	"node/validate.go":          "for a command on the node's server: other nodes",
	"node/snapshots/backup.go":  "for a command on the node's server: its own node",
	"node/snapshots/restore.go": "for a command on the node's server: the nodes of a backup",

	"api/client.go":                   "no node: it gives each client the way to dial",
	"api/client_load.go":              "no node: it is for programs of operators",
	"trust/pki/resume.go":             "no node: it is for agents",
	"internal/net/meter/network.go":   "whatever its caller dials",
	"internal/net/outbound/dialer.go": "whatever its caller dials",
	"internal/net/sockets/sockets.go": "whatever its caller dials",
}

// opensConnections matches the names with which Go code dials, or gets a client that does.
var opensConnections = regexp.MustCompile(`^((net|tls|sockets|outbound|smtp)\.Dial\w*|http\.(Default\w+|Get|Head|Post|PostForm))$`)

// dials reports whether a file opens connections by itself. A client does so too, unless it is given the way to dial.
func dials(t *testing.T, path string) (found bool) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	require.NoError(t, err)
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			found = found || opensConnections.MatchString(qualified(n))
		case *ast.CompositeLit:
			needs := map[string]string{"http.Transport": "Dial", "http.Client": "Transport", "api.Client": "HTTP"}[qualified(n.Type)]
			found = found || (needs != "" && !setsField(n, needs))
		}
		return !found
	})
	return found
}

// qualified returns a name of the form package.Name, or "".
func qualified(e ast.Expr) string {
	if s, ok := e.(*ast.SelectorExpr); ok {
		if pkg, ok := s.X.(*ast.Ident); ok {
			return pkg.Name + "." + s.Sel.Name
		}
	}
	return ""
}

func setsField(literal *ast.CompositeLit, prefix string) bool {
	return slices.ContainsFunc(literal.Elts, func(e ast.Expr) bool {
		field, ok := e.(*ast.KeyValueExpr)
		if !ok {
			return false
		}
		name, ok := field.Key.(*ast.Ident)
		return ok && strings.HasPrefix(name.Name, prefix)
	})
}

func TestNodesDialInFewPlaces(t *testing.T) {
	all := packages(t, "linux")
	node := all[slices.IndexFunc(all, func(p listed) bool { return p.path() == "node" })]
	var found []string
	for _, p := range all {
		if p.ImportPath != node.ImportPath && !slices.Contains(node.Deps, p.ImportPath) {
			continue
		}
		files, err := filepath.Glob(filepath.Join(p.path(), "*.go"))
		require.NoError(t, err)
		for _, file := range files {
			if !strings.HasSuffix(file, "_test.go") && dials(t, file) {
				found = append(found, filepath.ToSlash(file))
			}
		}
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(dialling)), found)
}
