package sources

import (
	"bytes"
	"compress/gzip"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/ulikunitz/xz"

	"redflag/api"
	"redflag/internal/testing/tier"
)

const list = `Package: libssl3
Source: openssl (3.0.17-1)
Version: 3.0.17-1~deb12u2
Architecture: amd64
Depends: libc6 (>= 2.34)
Filename: pool/main/o/openssl/libssl3_3.0.17-1~deb12u2_amd64.deb
Size: 2022588
SHA256: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
Description: libraries
 Source: not a field

Package: old
Version: 1
Architecture: all
Filename: pool/old.deb
Size: 1
MD5sum: 0123456789abcdef0123456789abcdef

Package: bash
Version: 5.2.15-2+b2
Architecture: amd64
Filename: pool/main/b/bash/bash_5.2.15-2+b2_amd64.deb
Size: 1491244
SHA256: bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb
`

func TestPackagesInAllForms(t *testing.T) {
	var zipped, xzed bytes.Buffer
	z := gzip.NewWriter(&zipped)
	_, err := z.Write([]byte(list))
	require.NoError(t, err)
	require.NoError(t, z.Close())
	x, err := xz.NewWriter(&xzed)
	require.NoError(t, err)
	_, err = x.Write([]byte(list))
	require.NoError(t, err)
	require.NoError(t, x.Close())
	for _, form := range []string{list, zipped.String(), xzed.String()} {
		requireList(t, form)
	}
	require.Error(t, readList(strings.NewReader(xzed.String()[:xzed.Len()/2]), func(Package) {}))
}

func TestPackagesInBzip2(t *testing.T) {
	tier.Programs(t, "bzip2") // the standard library only decompresses
	cmd := exec.CommandContext(t.Context(), "bzip2")
	cmd.Stdin = strings.NewReader(list)
	out, err := cmd.Output()
	require.NoError(t, err)
	requireList(t, string(out))
}

// requireList reads list in one of its forms.
func requireList(t *testing.T, form string) {
	t.Helper()
	var got []Package
	require.NoError(t, readList(strings.NewReader(form), func(p Package) { got = append(got, p) }))
	require.Equal(t, []Package{
		{
			Name: "libssl3", Arch: "amd64", Version: "3.0.17-1~deb12u2", Source: "openssl", Depends: []string{"libc6"}, Size: 2022588,
			File: "pool/main/o/openssl/libssl3_3.0.17-1~deb12u2_amd64.deb", SHA256: strings.Repeat("a", 64),
		},
		{
			Name: "bash", Arch: "amd64", Version: "5.2.15-2+b2", Source: "bash", Size: 1491244,
			File: "pool/main/b/bash/bash_5.2.15-2+b2_amd64.deb", SHA256: strings.Repeat("b", 64),
		},
	}, got)
}

func TestAddressOfAFile(t *testing.T) {
	for _, c := range []struct{ index, file, want string }{
		{"http://deb.example.org/debian/dists/stable/InRelease", "pool/a.deb", "http://deb.example.org/debian/pool/a.deb"},
		{"https://repo.example.org/deb/./InRelease", "./a.deb", "https://repo.example.org/deb/a.deb"},
		{"https://repo.example.org/cuda/x86_64/InRelease", "./a.deb", "https://repo.example.org/cuda/x86_64/a.deb"},
		{"https://repo.example.org/deb/stable/InRelease", "stable/a.deb", "https://repo.example.org/deb/stable/a.deb"},
		{"https://repo.example.org/deb/stable/amd64/InRelease", "stable/amd64/a.deb", "https://repo.example.org/deb/stable/amd64/a.deb"},
		{"https://repo.example.org/InRelease", "a_1%3a2+b1.deb", "https://repo.example.org/a_1%253a2%2bb1.deb"},
	} {
		require.Equal(t, c.want, urls(c.index, c.file)[0], c.index)
	}
}

func FuzzPackages(f *testing.F) {
	f.Add(list)
	f.Fuzz(func(t *testing.T, text string) {
		_ = readList(strings.NewReader(text), func(p Package) {
			c := api.Content{SHA256: p.SHA256, Size: p.Size, Origins: urls("http://deb.example.org/dists/stable/InRelease", p.File)}
			if err := c.Validate(); err != nil {
				t.Fatalf("%+v: %v", p, err)
			}
		})
	})
}
