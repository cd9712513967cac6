package dnf

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/packages/lists"
	"redflag/api"
)

func TestListsOfRealRepositories(t *testing.T) {
	const cache = "var/cache/dnf/base-0123456789abcdef/"
	for name, tc := range map[string]struct {
		repo string
		days int // since the last check
		want api.CaveatCause
	}{
		"a mirror of the current minor release": {"mirrorlist=https://mirrors.example.org/mirrorlist?repo=BaseOS-$releasever", 1, ""},
		"set to a minor release":                {"baseurl=https://cdn.example.org/content/dist/rhel8/8.6/x86_64/baseos/os", 1, api.CaveatFixed},
		"with extended support":                 {"baseurl=https://cdn.example.org/content/eus/rhel8/8.6/x86_64/baseos/os", 1, ""},
		"checked every two weeks":               {"baseurl=https://codecs.example.org/\nmetadata_expire=14d", 13, ""},
		"never checked again":                   {"baseurl=https://rpm.example.org/\nmetadata_expire=-1", 13, api.CaveatOldLists},
		"a DVD":                                 {"baseurl=file:///mnt/BaseOS\nmetadata_expire=-1", 400, ""},
	} {
		s := &system.System{Root: t.TempDir()}
		checked := time.Now().AddDate(0, 0, -tc.days)
		for file, text := range map[string]string{
			"etc/yum.repos.d/base.repo": "[base]\n" + tc.repo + "\n", cache + "repodata/a-primary.xml.gz": "",
			cache + "mirrorlist": "https://mirror.example.org/rocky/9.6/BaseOS/x86_64/os/\n",
		} {
			require.NoError(t, os.MkdirAll(filepath.Dir(s.Path(file)), 0o755))
			require.NoError(t, os.WriteFile(s.Path(file), []byte(text), 0o644))
			require.NoError(t, os.Chtimes(s.Path(file), checked, checked))
		}
		all, err := New(s).Lists(t.Context())
		require.NoError(t, err)
		require.Equal(t, tc.want, lists.Blind(all, time.Time{}, time.Now()).Cause, name)
	}
}
