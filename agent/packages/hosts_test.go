package packages

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/packages/lists"
	"redflag/api"
)

func TestHostsIncludeSourcesWithoutLists(t *testing.T) {
	indexes := []api.PackageIndex{{URL: "http://deb.example.org/dists/stable/InRelease"}}
	sources := []lists.Source{
		{URLs: []string{"http://unused-mirror.example.org/"}, Checked: time.Now()},
		{URLs: []string{"https://user:secret@security.example.org/debian/"}},
		{URLs: []string{"file:/srv/packages/"}},
		{},
	}
	require.Equal(t, []string{"deb.example.org", "security.example.org"}, hosts(indexes, sources))
}
