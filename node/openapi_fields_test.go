package node

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"go/types"
	"iter"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/referencetest"
)

// commonFields describes the fields that need no comment, by name and type.
var commonFields = map[string]string{
	"Advice string":        "What to do about it.",
	"Agent string":         "The ID of the agent.",
	"AgentID string":       "The ID of the agent.",
	"Agents int":           "The number of agents.",
	"Arch string":          "The processor architecture.",
	"Artifact string":      "The name of the artifact.",
	"Candidate string":     "The version that is available.",
	"Cluster string":       "The ID of the cluster.",
	"ClusterID string":     "The ID of the cluster.",
	"CommandID string":     "The ID of the command.",
	"CorrelationID string": "Connects the log lines and records of one request.",
	"CreatedAt time.Time":  "When it was created.",
	"CreatedBy string":     "The operator who created it.",
	"EnrolledAt time.Time": "When it enrolled.",
	"ExpiresAt time.Time":  "When it expires.",
	"Hint string":          "What to do next.",
	"ID int":               "The identifier.",
	"ID string":            "The identifier.",
	"ID uint64":            "The identifier.",
	"InfoHash string":      "The BitTorrent info hash, in hex.",
	"Installed string":     "The installed version.",
	"LastPoll time.Time":   "When the agent last polled.",
	"Length int64":         "The size in bytes.",
	"Machines int":         "The number of machines.",
	"Message string":       "What has gone wrong, in words.",
	"Name string":          "The name.",
	"Next string":          "The cursor of the next page, if there is one.",
	"Node string":          "The ID of the node.",
	"PieceLength int64":    "The size in bytes of a piece of the torrent.",
	"Reason string":        "The reason, in words.",
	"Region string":        "The name of the region.",
	"Rollout string":       "The ID of the rollout.",
	"RolloutID string":     "The ID of the rollout.",
	"SHA256 string":        "The SHA-256 of the content, in hex.",
	"Security bool":        "Whether it is a security update.",
	"Site string":          "The name of the site.",
	"Version string":       "The version of the artifact or package.",
}

// A field's description is its comment, the text for a common name, or else the first sentence about its type.
func TestFieldsAreDocumented(t *testing.T) {
	var lines strings.Builder
	for _, dir := range []string{"../api", "web", "signin", "settings"} {
		pkg := packageDoc(t, dir)
		about := map[string]string{}
		for _, typ := range pkg.Types {
			about[typ.Name] = pkg.Synopsis(typ.Doc)
		}
		delete(about, "Duration") // it says nothing about a field
		for _, typ := range pkg.Types {
			for f, comment := range fieldsOf(typ) {
				common := commonFields[f.Names[0].Name+" "+types.ExprString(f.Type)]
				words := strings.Fields(cmp.Or(comment, common, about[elementName(f.Type)]))
				if len(words) > 0 {
					fmt.Fprintf(&lines, "%s.%s.%s\t%s\n", pkg.Name, typ.Name, f.Names[0], strings.Join(words, " "))
				}
			}
		}
	}
	referencetest.Check(t, "openapi_fields.txt", lines.String())
}

// fieldsOf yields the tagged fields of a type with their comments. A comment also covers the following fields that it names.
func fieldsOf(typ *doc.Type) iter.Seq2[*ast.Field, string] {
	return func(yield func(*ast.Field, string) bool) {
		var above string
		for n := range ast.Preorder(typ.Decl) {
			f, ok := n.(*ast.Field)
			if !ok || f.Tag == nil || len(f.Names) == 0 {
				continue
			}
			above = cmp.Or(f.Doc.Text(), above)
			comment := f.Doc.Text() + f.Comment.Text()
			if comment == "" && regexp.MustCompile(`\b`+f.Names[0].Name+`\b`).MatchString(above) {
				comment = above
			}
			if !yield(f, comment) {
				return
			}
		}
	}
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
	pkg, err := doc.NewFromFiles(set, files, dir, doc.PreserveAST|doc.AllDecls)
	require.NoError(t, err)
	return pkg
}
