//go:build unix

package apt_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/packages/apt"
	"redflag/agent/packages/apt/apttest"
)

// TestSourcesThatNeedNoSignature has the real apt number the lines and the stanzas.
func TestSourcesThatNeedNoSignature(t *testing.T) {
	t.Parallel()
	var urls []string
	for range 4 {
		urls = append(urls, apttest.Source(t, "Origin: Test", "tool 1"))
	}
	m := apttest.NewMachine(t, nil)
	m.Append(apttest.Config, `Acquire::AllowInsecureRepositories "true";`)
	m.Append("etc/apt/sources.list", "# a comment\n\ndeb "+urls[0]+" ./ # not [trusted=yes]\ndeb [trusted=yes] "+urls[1]+" ./\n")
	stanza := func(url string) string { return "Types: deb\nURIs: " + url + "\nSuites: ./\n" }
	m.Append("etc/apt/sources.list.d/more.sources", "# a comment\n\n"+stanza(urls[2])+"# Trusted: yes\n\n\n# another\n"+stanza(urls[3])+"Trusted: yes\n")
	m.Update()
	indexes, err := apt.New(m.System).Indexes(t.Context())
	require.NoError(t, err)
	unchecked := map[string]bool{}
	for _, i := range indexes {
		unchecked[strings.TrimSuffix(i.URL, "/./InRelease")] = i.Unchecked
	}
	require.Equal(t, map[string]bool{urls[0]: false, urls[1]: true, urls[2]: false, urls[3]: true}, unchecked)
}
