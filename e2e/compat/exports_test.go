package compat

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// promised lists the directories whose Go packages other programs may import.
var promised = []string{"api", "trust", "payload", "ratelimit", "publish"}

// Everything that Go programs could use from these packages in the last release still exists, unless it was deprecated there.
func TestExportedIdentifiers(t *testing.T) {
	const root = "../.."
	var folders []string
	for _, top := range promised {
		require.NoError(t, fs.WalkDir(os.DirFS(root), top, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.IsDir() {
				return err
			}
			if name := d.Name(); name == "testdata" || strings.HasSuffix(name, "test") || name == "attack" || name == "ceremony" {
				return filepath.SkipDir // only for tests, or for the CLI
			}
			folders = append(folders, path)
			return nil
		}))
	}
	lines, err := Exports(root, folders...)
	require.NoError(t, err)
	s := Surface{File: "exports.txt"}
	s.Check(t, []byte(strings.Join(lines, "\n")+"\n"))
}

func TestMissing(t *testing.T) {
	for _, c := range []struct {
		name            string
		old, now, gones []string
	}{
		{"all there", []string{"a", "b"}, []string{"a", "b", "c"}, nil},
		{"gone", []string{"a", "b"}, []string{"b"}, []string{"a"}},
		{"demands less", []string{"a", "a demands x"}, []string{"a"}, nil},
		{"demands more", []string{"a"}, []string{"a", "a demands x"}, []string{"a demands x"}},
		{"new things may demand", []string{"a"}, []string{"a", "b", "b demands x"}, nil},
	} {
		require.Equal(t, c.gones, Surface{}.missing(c.old, c.now), c.name)
	}
}

func TestOpenAPILines(t *testing.T) {
	lines, err := OpenAPI([]byte(`{"paths": {"/v1/x/{id}": {"post": {
		"parameters": [{"in": "query", "name": "q", "required": true}],
		"requestBody": {"content": {"application/json": {"schema": {"$ref": "#/components/schemas/Tree"}}}},
		"responses": {"200": {"content": {"application/json": {"schema": {"type": ["array", "null"], "items": {"enum": ["a"]}}}}}}
	}}}, "components": {"schemas": {"Tree": {"type": "object", "required": ["next"], "properties": {"next": {"$ref": "#/components/schemas/Tree"}}}}}}`))
	require.NoError(t, err)
	require.Equal(t, []string{
		"POST /v1/x/{}", "POST /v1/x/{} answers 200", "POST /v1/x/{} answers 200  array", "POST /v1/x/{} answers 200 [] = a",
		"POST /v1/x/{} answers 200 application/json", "POST /v1/x/{} demands .next", "POST /v1/x/{} demands query q",
		"POST /v1/x/{} takes  object", "POST /v1/x/{} takes application/json", "POST /v1/x/{} takes query q",
	}, slices.Compact(lines))
}
