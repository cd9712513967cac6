package dnf

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/distro/sources/repomd"
)

const good = "2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae" // of "foo"

func data(kind, href, sum string, size int) string {
	return fmt.Sprintf(`<data type="%s"><checksum type="sha256">%s</checksum><location href="%s"/><size>%d</size></data>`, kind, sum, href, size)
}

func index(records ...string) string {
	return `<?xml version="1.0"?><repomd xmlns="http://linux.duke.edu/metadata/repo"><revision>1</revision>` + strings.Join(records, "") + `</repomd>`
}

func TestRefreshGetsWhatTheCacheHas(t *testing.T) {
	cached, staging := t.TempDir(), t.TempDir()
	write := func(dir, name, text string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	write(cached, repomd.IndexName, index(data("primary", "repodata/1-primary.xml.gz", good, 3), data("other", "repodata/1-other.xml.gz", good, 3)))
	write(cached, "1-primary.xml.gz", "foo")
	write(staging, repomd.IndexName, index(data("primary", "repodata/2-primary.xml.gz", good, 3), data("other", "repodata/2-other.xml.gz", good, 3)))
	files, err := refresh(staging, cached, []string{"http://a.example.org/x/?TOKEN", "http://b.example.org"})
	require.NoError(t, err)
	require.Len(t, files, 1, "dnf did not need the other file")
	require.Equal(t, filepath.Join(staging, "2-primary.xml.gz"), files[0].Path)
	require.Equal(t, []string{"http://a.example.org/x/repodata/2-primary.xml.gz", "http://b.example.org/repodata/2-primary.xml.gz"}, files[0].Origins)
}
