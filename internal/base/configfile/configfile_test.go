package configfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func saved(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestOtherEntriesKeepTheirSpelling(t *testing.T) {
	text, err := With(saved(t, "region: us\n# the till\nlabel: {shop: 0042}\n---\nkeep-versions: 010\n"), map[string]any{"region": "eu", "id": "007"})
	require.NoError(t, err)
	require.Regexp(t, `^region: eu\n# the till\nlabel: {shop: 0042}\nkeep-versions: 010\nid: ["']007["']\n$`, string(text))
}

func TestEnv(t *testing.T) {
	env, err := Env(saved(t, "\ufeff# proxy\r\nhttps_proxy=http://CORP\\ops:$a#%@proxy:3128 \r\n\r\nno_proxy = \"a, b\"\r\n"))
	require.NoError(t, err)
	require.Equal(t, []string{`https_proxy=http://CORP\ops:$a#%@proxy:3128`, "no_proxy=a, b"}, env)
	_, err = Env(saved(t, "\nhttp://ops:hunter2@proxy"))
	require.ErrorContains(t, err, "file:2: write NAME=VALUE")
	require.NotContains(t, err.Error(), "hunter2")
	_, err = Env(filepath.Join(t.TempDir(), "none"))
	require.NoError(t, err)
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("a: &x [1]\n---\nb: {c: 010}\n---\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if all, err := parse(b); err == nil {
			require.Zero(t, len(all.Content)%2)
			require.LessOrEqual(t, len(all.Content), 2*maxKeys)
		}
	})
}
