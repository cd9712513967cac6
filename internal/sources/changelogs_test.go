package sources

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/sources/changelog"
	"redflag/internal/sources/repomd"
)

func TestLinkedChangelogComesFromTheSameArchive(t *testing.T) {
	at := func(name, hash, url string) *Update {
		return &Update{PackageUpdate: api.PackageUpdate{Name: name, SHA256: hash}, URLs: []string{url}}
	}
	tool := at("tool", "linking", "http://vendor/pool/universe/t/tool.deb")
	d := &debLogs{
		all: []*Update{at("lib", "lab", "http://lab/pool/main/l/lib.deb"), at("lib", "vendor", "http://vendor/pool/main/l/lib.deb"), tool},
		logs: map[string]*changelog.Log{
			"linking": {Link: "lib"},
			"lab":     {Entries: []changelog.Entry{{Version: "of the lab"}}},
			"vendor":  {Entries: []changelog.Entry{{Version: "of the vendor"}}},
		},
	}
	log, err := d.read(t.Context(), tool, maxLinks)
	require.NoError(t, err)
	require.Equal(t, d.logs["vendor"].Entries, log.Entries)

	// A machine of the lab says that the vendor has the lab's build, or one that cannot be read.
	d.files, d.logs["linking"] = sameIndex{}, &changelog.Log{Link: "lib"}
	for _, hash := range []string{"lab", "missing"} {
		d.all[0] = at("lib", hash, "http://vendor/pool/main/l/lib.deb")
		log, err = d.read(t.Context(), tool, maxLinks)
		require.NoError(t, err)
		require.Empty(t, log.Entries, hash)
	}
}

// sameIndex serves one index at every address, and fails with the address of any package.
type sameIndex struct{ Files }

func (sameIndex) Latest(_ context.Context, url string) (api.Content, error) {
	return api.Content{SHA256: "index", Origins: []string{url}}, nil
}

func (sameIndex) Read(_ context.Context, c api.Content, _ bool, read func(io.Reader) error) error {
	file := `<checksum type="sha256">` + strings.Repeat("a", 64) + `</checksum>`
	switch url := c.Origins[0]; {
	case strings.HasSuffix(url, repomd.IndexPath):
		return read(strings.NewReader(`<repomd><data type="primary">` + file + `<size>1</size><location href="repodata/primary"/></data></repomd>`))
	case strings.HasSuffix(url, "primary"):
		return read(strings.NewReader(`<package><name>lib</name><arch>noarch</arch><version ver="2" rel="1"/>` + file + `<size package="1"/><location href="lib.rpm"/></package>`))
	default:
		return fmt.Errorf("asked for %s", url)
	}
}

func TestMirrorsWithOneIndexKeepTheirAddresses(t *testing.T) {
	read := rpmChangelogs(sameIndex{}, nil, map[string]bool{"lib": true})
	for _, root := range []string{"http://lab/", "http://vendor/"} {
		_, err := read(t.Context(), &Update{PackageUpdate: api.PackageUpdate{Name: "lib", Candidate: "2-1", Arch: "noarch"}, URLs: []string{root + repomd.IndexPath}})
		require.EqualError(t, err, "asked for "+root+"lib.rpm")
	}
}
