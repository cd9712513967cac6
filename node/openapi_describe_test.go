package node

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/referencetest"
	"redflag/node/web"
)

// A field's description is its comment, or else the first sentence about its type.
func TestFieldsAreDocumented(t *testing.T) {
	var lines strings.Builder
	for _, dir := range []string{"../api", "web"} {
		pkg := packageDoc(t, dir)
		about := map[string]string{}
		for _, typ := range pkg.Types {
			about[typ.Name] = pkg.Synopsis(typ.Doc)
		}
		for _, typ := range pkg.Types {
			for n := range ast.Preorder(typ.Decl) {
				f, ok := n.(*ast.Field)
				if !ok || f.Tag == nil || len(f.Names) == 0 {
					continue
				}
				words := strings.Fields(cmp.Or(f.Doc.Text()+f.Comment.Text(), about[elementName(f.Type)]))
				if len(words) > 0 {
					fmt.Fprintf(&lines, "%s.%s.%s\t%s\n", pkg.Name, typ.Name, f.Names[0], strings.Join(words, " "))
				}
			}
		}
	}
	require.Contains(t, lines.String(), "api.SettingsChange.For\tFor is how long")
	referencetest.Check(t, "openapi_fields.txt", lines.String())
}

func elementName(typ ast.Expr) string {
	switch e := typ.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.StarExpr:
		return elementName(e.X)
	case *ast.ArrayType:
		return elementName(e.Elt)
	default:
		return ""
	}
}

func packageDoc(t *testing.T, dir string) *doc.Package {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	require.NoError(t, err)
	set := token.NewFileSet()
	files := make([]*ast.File, len(paths))
	for i, path := range paths {
		files[i], err = parser.ParseFile(set, path, nil, parser.ParseComments)
		require.NoError(t, err)
	}
	pkg, err := doc.NewFromFiles(set, files, dir, doc.PreserveAST)
	require.NoError(t, err)
	return pkg
}

func TestRoutesOfAdminsOfferNoToken(t *testing.T) {
	security, _ := credentialsFor(http.MethodPatch, web.Route{Pattern: "PATCH /v1/settings", Caller: web.Operators})
	require.Equal(t, []any{map[string]any{"signature": []any{}}}, security)
	security, _ = credentialsFor(http.MethodGet, web.Route{Pattern: "GET /v1/settings", Caller: web.Operators})
	require.Len(t, security, 2)
}
