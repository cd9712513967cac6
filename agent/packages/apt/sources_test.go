package apt

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestParseIndexes(t *testing.T) {
	indexes, err := parseIndexes(strings.NewReader(`http://user:secret@deb.example.org/debian/dists/stable/ main/binary-amd64/Packages
http://user:secret@deb.example.org/debian/dists/stable/ contrib/binary-amd64/Packages
file:/srv/repo/./ Packages
https://example.com/flat/./ Packages
`))
	require.NoError(t, err)
	require.Equal(t, []api.PackageIndex{
		{URL: "http://deb.example.org/debian/dists/stable/InRelease", Lists: []string{"main/binary-amd64/Packages", "contrib/binary-amd64/Packages"}},
		{URL: "https://example.com/flat/./InRelease", Lists: []string{"Packages"}},
	}, indexes)
}

func TestVariantCountsAsItsArchitecture(t *testing.T) {
	for file, arch := range map[string]string{"web_2v3_amd64v3.deb": "amd64", "web_2v3_riscv64.deb": "riscv64"} {
		v, _ := versionOf(file)
		require.Equal(t, aptVersion{"web", arch, "2v3"}, v)
	}
	const lists = "archive.example.org_dists_stable_main_binary-"
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, lists+"amd64v3_Packages.lz4"), nil, 0o600))
	require.NotEmpty(t, replacedList(filepath.Join(dir, lists+"amd64_Packages")))
	require.Empty(t, replacedList(filepath.Join(dir, lists+"i386_Packages")))
}

func TestFiltersAreRemoved(t *testing.T) {
	for with, without := range map[string]string{
		"Types: deb\nExclude: a\n b\nSuites: s\n\ninclude: c": "Types: deb\nSuites: s\n\n",
		"deb [arch=amd64 exclude=a,b] http://deb s main\n":    "deb [arch=amd64 ] http://deb s main\n",
	} {
		require.Equal(t, without, filter.ReplaceAllString(with, ""))
	}
}
