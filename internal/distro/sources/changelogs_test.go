package sources

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/distro/sources/changelog"
	"redflag/internal/distro/sources/repomd"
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

func TestUbuntusMetapackageHasTheCVEsOfItsKernel(t *testing.T) {
	for _, c := range []struct{ variant, installed, candidate, modules, kernels string }{
		{"", "5.15.0.88.85", "5.15.0.91.88", "5.15.0-91-generic", "5.15.0-91.101 5.15.0-89.99 5.15.0-88.98"},
		{"-aws", "6.8.0-1009.9", "6.8.0-1011.12", "6.8.0-1011-aws", "6.8.0-1011.12 6.8.0-1010.10 6.8.0-1009.9"},
		{"-hwe-6.5", "6.5.0.14.14~22.04.7", "6.5.0.17.17~22.04.9", "6.5.0-17-generic", "6.5.0-17.17~22.04.1 6.5.0-15.15~22.04.1 6.5.0-14.14~22.04.1"},
	} {
		d := &debLogs{files: sameIndex{}, logs: map[string]*changelog.Log{}}
		for _, name := range []string{"linux-image-generic", "linux-modules-" + c.modules, "linux-modules-extra-" + c.modules} {
			d.all = append(d.all, &Update{PackageUpdate: api.PackageUpdate{Name: name, SHA256: name}, URLs: []string{"http://ubuntu/pool/" + name}})
		}
		meta, modules := d.all[0], d.all[1]
		d.logs[meta.SHA256] = &changelog.Log{Source: "linux-meta" + c.variant, Version: c.candidate, SourceVersion: c.candidate, Revision: 1}
		log, err := d.read(t.Context(), meta, maxLinks)
		require.NoError(t, err)
		require.Contains(t, log.DebFixes(c.installed).Incomplete, "linux-modules")
		require.False(t, log.Final(), "the nodes try again")

		kernel := &changelog.Log{Source: "linux" + c.variant}
		for i, version := range strings.Fields(c.kernels) {
			kernel.Entries = append(kernel.Entries, changelog.Entry{Version: version, CVEs: []string{fmt.Sprint("CVE-2024-", 1003-i)}})
		}
		d.logs[modules.SHA256] = kernel
		log, err = d.read(t.Context(), meta, maxLinks)
		require.NoError(t, err)
		require.True(t, log.Final())
		require.Equal(t, api.Fixes{CVEs: []string{"CVE-2024-1003", "CVE-2024-1002"}, CVECount: 2}, log.DebFixes(c.installed))
		old := log.DebFixes("5.15.0.25.27")
		require.Len(t, old.CVEs, 3)
		require.Contains(t, old.Incomplete, "does not reach back")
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
