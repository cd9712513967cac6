package repomd

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	"github.com/ulikunitz/xz"

	"redflag/internal/distro/sources/bounded"
)

const good = "2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae" // of "foo"

func data(kind, href, sum string, size int) string {
	return fmt.Sprintf(`<data type="%s"><checksum type="sha256">%s</checksum><location href="%s"/><size>%d</size></data>`, kind, sum, href, size)
}

func index(records ...string) string {
	return `<?xml version="1.0"?><repomd xmlns="http://linux.duke.edu/metadata/repo"><revision>7</revision>` + strings.Join(records, "") + `</repomd>`
}

func TestMirrorsWithOneRevisionDifferInTime(t *testing.T) {
	i, err := ParseIndex([]byte(strings.Replace(index(data("primary", "repodata/p.xml", good, 3)), "<size>", "<timestamp>1700000000</timestamp><size>", 1)))
	require.NoError(t, err)
	require.EqualValues(t, 1700000000, i.Revision)
}

func TestParseIndexRefusesOtherFolders(t *testing.T) {
	i, err := ParseIndex([]byte(index(data("primary_db", "repodata/p.sqlite", good, 3), data("filelists", "repodata/f.xml", good, 3), data("primary", "repodata/p.xml", good, 3))))
	require.NoError(t, err)
	require.EqualValues(t, 7, i.Revision)
	require.Len(t, i.Used(), 2)
	require.Equal(t, "http://x/repodata/p.xml", i.Used()[0].At("http://x/").Origins[0])
	for name, text := range map[string]string{
		"no files":          index(),
		"another directory": index(data("primary", "repodata/../../etc/passwd", good, 3)),
		"a parent":          index(data("primary", "repodata/..", good, 3)),
		"an absolute path":  index(data("primary", "/etc/passwd", good, 3)),
		"the index itself":  index(data("primary", "repodata/repomd.xml", good, 3)),
		"no SHA-256":        index(data("primary", "repodata/p.xml", "", 3)),
		"no size":           index(data("primary", "repodata/p.xml", good, 0)),
		"too large":         index(data("primary", "repodata/p.xml", good, 3)) + strings.Repeat(" ", MaxIndex),
		"no XML":            "<repomd",
	} {
		_, err := ParseIndex([]byte(text))
		require.ErrorIs(t, err, ErrIndex, name)
	}
}

// pkg is a package as createrepo_c writes it.
func pkg(name, epoch, href string) string {
	return fmt.Sprintf(`<package type="rpm"><name>%s</name><arch>x86_64</arch><version epoch="%s" ver="1.2" rel="3.el9"/>
<checksum type="sha256" pkgid="YES">%s</checksum><summary>x</summary><size package="5" installed="6" archive="7"/><location href="%s"/>
<format><rpm:provides><rpm:entry name="other" flags="EQ" epoch="0" ver="1"/></rpm:provides><file>/usr/bin/x</file></format></package>`, name, epoch, good, href)
}

func list(packages ...string) string {
	return `<?xml version="1.0"?><metadata xmlns="http://linux.duke.edu/metadata/common" xmlns:rpm="http://linux.duke.edu/metadata/rpm">` + strings.Join(packages, "\n") + `</metadata>`
}

func TestPackagesReadsAllCompressions(t *testing.T) {
	text := list(pkg("openssl", "1", "Packages/o/openssl.rpm"), pkg("bash", "0", "bash.rpm"), pkg("evil", "0", "../other/repodata/x.rpm"), pkg("evil", "0", "repodata/repomd.xml"))
	for name, compress := range map[string]func(io.Writer) (io.WriteCloser, error){
		"none": func(w io.Writer) (io.WriteCloser, error) { return nopCloser{w}, nil },
		"gzip": func(w io.Writer) (io.WriteCloser, error) { return gzip.NewWriter(w), nil },
		"xz":   func(w io.Writer) (io.WriteCloser, error) { return xz.NewWriter(w) },
		"zstd": func(w io.Writer) (io.WriteCloser, error) { return zstd.NewWriter(w) },
	} {
		var b bytes.Buffer
		w, err := compress(&b)
		require.NoError(t, err)
		_, err = io.WriteString(w, text)
		require.NoError(t, err)
		require.NoError(t, w.Close())
		var specs []string
		require.NoError(t, Packages(&b, func(p Package) { specs = append(specs, p.Spec()+" "+p.Path) }), name)
		require.Equal(t, []string{"openssl-1:1.2-3.el9.x86_64 Packages/o/openssl.rpm", "bash-1.2-3.el9.x86_64 bash.rpm"}, specs, name)
	}
}

// The files in testdata are those of zck(1): without a dictionary, with one that zstd has trained, as Fedora's lists
// have, and with a plain text as one.
func TestPackagesReadsZchunk(t *testing.T) {
	for _, name := range []string{"plain", "trained", "text"} {
		b, err := os.ReadFile("testdata/" + name + ".xml.zck")
		require.NoError(t, err)
		found := 0
		require.NoError(t, Packages(bytes.NewReader(b), func(Package) { found++ }), name)
		require.Equal(t, 12, found, name)
		require.Error(t, Packages(bytes.NewReader(b[:len(b)-9]), func(Package) {}), name)
	}
}

type nopCloser struct{ io.Writer }

func (nopCloser) Close() error { return nil }

func TestPackagesLimitsWhatItKeeps(t *testing.T) {
	endless := io.MultiReader(strings.NewReader("<metadata><package><name>"), zeroes{})
	require.ErrorIs(t, Packages(endless, func(Package) {}), bounded.ErrExceeded)
}

type zeroes struct{}

func (zeroes) Read(b []byte) (int, error) { return copy(b, bytes.Repeat([]byte("0"), len(b))), nil }

func FuzzParseIndex(f *testing.F) {
	f.Add([]byte(index(data("primary", "repodata/p.xml", good, 3))))
	f.Add([]byte(index(data("primary", "repodata/../p.xml", good, 3))))
	f.Fuzz(func(t *testing.T, b []byte) {
		i, err := ParseIndex(b)
		if err != nil {
			return
		}
		for _, r := range i.Files {
			if name := path.Base(r.Path); filepath.Join("/staging", name) != "/staging/"+name || name == IndexName {
				t.Fatalf("a file is at %q", r.Path)
			}
		}
	})
}

func FuzzPackages(f *testing.F) {
	f.Add([]byte(list(pkg("openssl", "1", "Packages/o/openssl.rpm"))))
	f.Add([]byte("\x28\xb5\x2f\xfd"))
	zchunk, err := os.ReadFile("testdata/trained.xml.zck")
	require.NoError(f, err)
	f.Add(zchunk)
	f.Fuzz(func(t *testing.T, b []byte) {
		_ = Packages(bytes.NewReader(b), func(p Package) {
			if strings.Contains(p.Path, "..") && path.Clean(p.Path) != p.Path {
				t.Fatalf("a package is at %q", p.Path)
			}
		})
	})
}

func TestPackagesOfAmazonLinux(t *testing.T) {
	var origins []string
	require.NoError(t, Packages(strings.NewReader(list(pkg("bash", "0", "../../../../blobstore/2c26/bash.rpm"), pkg("evil", "0", "../../admin"))), func(p Package) {
		origins = append(origins, p.At("https://cdn.example.org/al2023/core/guids/9cf1/x86_64/").Origins...)
	}))
	require.Equal(t, []string{"https://cdn.example.org/al2023/blobstore/2c26/bash.rpm"}, origins)
}

func TestFilesForZypper(t *testing.T) {
	var i Index
	for kind := range strings.FieldsSeq("primary primary_db primary_zck filelists filelists_zck other other_zck susedata susedata.de deltainfo appdata-icons") {
		i.Files = append(i.Files, File{Kind: kind})
	}
	require.Equal(t, []File{{Kind: "primary_zck"}, {Kind: "susedata"}, {Kind: "susedata.de"}, {Kind: "deltainfo"}, {Kind: "appdata-icons"}}, i.ForZypper())
}

func TestSecretsGoOnlyToTheRepository(t *testing.T) {
	a, ok := ParseAddress("https://ops:pw@updates.example.org/update?exp=1~acl=/a/*&proxypass=other")
	require.True(t, ok)
	require.Equal(t, "https://updates.example.org/update/", a.Root())
	for file, want := range map[string]string{
		a.Root() + "a.rpm":                 "https://ops:pw@updates.example.org/update/a.rpm?exp=1~acl=/a/*",
		"https://other.example.org/a.rpm":  "https://other.example.org/a.rpm",
		"http://updates.example.org/a.rpm": "http://updates.example.org/a.rpm",
	} {
		req, err := a.Request(t.Context(), file)
		require.NoError(t, err)
		require.Equal(t, want, req.URL.String())
	}
	leap, _ := ParseAddress("http://cdn.example.org/update/leap/15.6/oss?mediahandler=curl2")
	require.False(t, leap.HasSecret())
	for query, secret := range map[string]bool{"auth=basic": false, "auth=digest,NTLM": false, "auth=Zk3token": true, "auth=basic7": true} {
		a, _ := ParseAddress("http://updates.example.org/?" + query)
		require.Equal(t, secret, a.HasSecret(), query)
	}
}

// The SHA-256 of such a file is only what a node says.
func TestOnlyTheStatedSHA512Counts(t *testing.T) {
	f := File{SHA512: fmt.Sprintf("%x", sha512.Sum512([]byte("good"))), SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte("evil")))}
	require.NoError(t, f.Check(strings.NewReader("good")))
	require.ErrorContains(t, f.Check(strings.NewReader("evil")), "SHA-512")
}
