package lists

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestJudge(t *testing.T) {
	all := []Source{
		{Name: "main", Root: "http://deb.example.org", Publisher: "Distro"},
		{Name: "security", Root: "http://security.example.org", Publisher: "Distro", Security: true},
		{Name: "browser", Root: "http://deb.example.org/browser", Publisher: "Vendor"},
		{Name: "base", Root: "https://rpm.example.org/9/", Advisories: true},
		{Name: "engine", Root: "https://rpm.example.org/engine/"},
	}
	for i := range all {
		all[i].URLs = []string{all[i].Root + "/index"}
	}
	judged := func(securitySources ...string) (got []string) {
		updates := []api.PackageUpdate{
			{Installed: "1", URL: "http://deb.example.org/pool/a.deb"},
			{Installed: "1", URL: "http://deb.example.org/browser/pool/a.deb"},
			{Installed: "1", Vendor: "base"},
			{Installed: "1", Vendor: "engine"},
		}
		Judge(updates, all, securitySources)
		for _, u := range updates {
			if u.Security {
				u.Vendor += "security"
			}
			got = append(got, u.Vendor)
		}
		return got
	}
	require.Equal(t, []string{"", "deb.example.org/browser", "", "rpm.example.org/engine"}, judged())
	require.Equal(t, judged(), judged("deb.example.org/brow", "rpm.example", "rpm.example.org:8443"))
	require.Equal(t, []string{"", "security", "security", "security"}, judged("https://deb.example.org/browser/", "RPM.example.org"))
}
