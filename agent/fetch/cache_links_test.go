package fetch

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/local"
	"redflag/api"
)

func TestLinksStayInTheDataDirectory(t *testing.T) {
	dir := t.TempDir()
	ca := &cache{dataDir: dir}
	c := api.Content{SHA256: strings.Repeat("a", 64), Size: 1}
	require.NoError(t, ca.checkHardLink(local.Link{Content: c, Path: filepath.Join(dir, "lists", "Packages")}))
	for _, path := range []string{"", "Packages", dir + "2/Packages", dir + "/../Packages"} {
		require.Equal(t, api.CodeDenied, api.CodeOf(ca.checkHardLink(local.Link{Content: c, Path: path})), path)
	}
}
