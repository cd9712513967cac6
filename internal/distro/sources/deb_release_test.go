package sources

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

const release = `-----BEGIN PGP SIGNED MESSAGE-----
Hash: SHA256

Suite: stable
Acquire-By-Hash: yes
MD5Sum:
 0123456789abcdef0123456789abcdef 100 main/binary-amd64/Packages
SHA256:
 aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa 300 main/binary-amd64/Packages
 bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb 100 main/binary-amd64/Packages.gz
 cccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccc 90 main/binary-amd64/Packages.xz
 dddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddd 30 contrib/binary-amd64/Packages.gz
`

func TestListsOfAnIndex(t *testing.T) {
	index, err := ReadRelease(strings.NewReader(release))
	require.NoError(t, err)
	require.Equal(t, "stable", index.Suite)
	const base = "http://deb.example.org/dists/stable/"
	require.Empty(t, index.Forms(base, "main/binary-arm64/Packages"))
	got := index.Forms(base, "main/binary-amd64/Packages")
	require.Len(t, got, 3)
	got = append(got[:1], index.Forms(base, "contrib/binary-amd64/Packages")...)
	require.Equal(t, []api.Content{
		{SHA256: strings.Repeat("c", 64), Size: 90, Origins: []string{
			"http://deb.example.org/dists/stable/main/binary-amd64/by-hash/SHA256/" + strings.Repeat("c", 64),
			"http://deb.example.org/dists/stable/main/binary-amd64/Packages.xz",
		}},
		{SHA256: strings.Repeat("d", 64), Size: 30, Origins: []string{
			"http://deb.example.org/dists/stable/contrib/binary-amd64/by-hash/SHA256/" + strings.Repeat("d", 64),
			"http://deb.example.org/dists/stable/contrib/binary-amd64/Packages.gz",
		}},
	}, got)
}

func FuzzRelease(f *testing.F) {
	f.Add(release, "main/binary-amd64/Packages")
	f.Fuzz(func(t *testing.T, text, name string) {
		index, err := ReadRelease(strings.NewReader(text))
		if err != nil {
			return
		}
		for _, l := range index.Forms("http://deb.example.org/dists/stable/", name) {
			if err := l.Validate(); err != nil {
				t.Fatalf("an unusable list: %v", err)
			}
		}
	})
}
