package rpm

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/api"
)

func TestSourcesAreWhatNodesFetchFrom(t *testing.T) {
	root := t.TempDir()
	for path, text := range map[string]string{
		"etc/os-release":    "ID=almalinux\nVERSION_ID=9\n",
		"etc/dnf/dnf.conf":  "[main]\ngpgcheck=False\n",
		"etc/dnf/vars/site": "berlin\n",
		"etc/yum.repos.d/a.repo": `# a comment
[base]
baseurl = https://$site.example.org/$releasever/os?TOKEN
          http://ops:password@b.example.org/
[off]
baseurl=http://off.example.org
enabled=0
[fedora]
metalink=https://mirrors.example.org/metalink?repo=fedora-$releasever
enabled=1
gpgcheck=1
[epel]
gpgcheck=0
mirrorlist=https://mirrors.example.org/list
`,
		"var/cache/dnf/fedora-0123/metalink.xml": `<metalink xmlns="http://www.metalinker.org/"><files><file name="repomd.xml"><resources>
<url protocol="rsync">rsync://m1.example.org/x</url><url protocol="https">https://m1.example.org/x/repodata/repomd.xml</url></resources></file></files></metalink>`,
		"var/cache/dnf/epel-4567/mirrorlist":         "# repo = epel\nhttp://m2.example.org/epel/$releasever\n",
		"var/cache/dnf/epel-testing-89ab/mirrorlist": "http://m2.example.org/testing\n",
		"var/cache/dnf/epel-0000/mirrorlist":         "http://m2.example.org/release-before\n",
	} {
		path = filepath.Join(root, path)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
	require.NoError(t, os.Chtimes(filepath.Join(root, "var/cache/dnf/epel-0000/mirrorlist"), time.Time{}, time.Unix(1, 0)))
	require.Equal(t, []api.PackageIndex{
		{URL: "https://berlin.example.org/9/os/repodata/repomd.xml", Unchecked: true},
		{URL: "https://m1.example.org/x/repodata/repomd.xml"},
		{URL: "http://m2.example.org/epel/9/repodata/repomd.xml", Unchecked: true},
		{URL: "http://b.example.org/repodata/repomd.xml", Unchecked: true},
	}, Sources(t.Context(), &system.System{Root: root}, Folders{Repos: []string{"etc/yum.repos.d"}, Vars: []string{"etc/dnf/vars"}, Mirrors: "var/cache/dnf"}))
}

func FuzzParseRepos(f *testing.F) {
	f.Add("[a]\nbaseurl=http://x/\n y\n")
	f.Add(" x\n[")
	f.Fuzz(func(_ *testing.T, text string) {
		parseRepos(text)
		parseMetalink(text)
	})
}
