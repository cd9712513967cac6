package secreturl

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSecretInAPath(t *testing.T) {
	for _, wrong := range []string{"https://dl.example.com/t0ken", "https://dl.example.com*", "dl.example.com/*", "https://dl.example.com/a*/b"} {
		require.Error(t, HidePaths([]string{wrong}), wrong)
	}
	require.NoError(t, HidePaths([]string{"https://dl.example.com/*", "http://rpm.example.com:8080/my_org/*/"}))
	t.Cleanup(func() { _ = HidePaths(nil) })
	for text, want := range map[string]string{
		"E: Failed to fetch redflag+https://dl.example.com/t0_ken/deb/InRelease": "E: Failed to fetch redflag+https://dl.example.com/SECRET/deb/InRelease",
		"/var/lib/apt/lists/dl.example.com_t0%5fken_deb_InRelease":               "/var/lib/apt/lists/dl.example.com_SECRET_deb_InRelease",
		"http://u:p@rpm.example.com:8080/my_org/t0ken?x":                         "http://rpm.example.com:8080/my_org/SECRET",
		"http://rpm.example.com:8080/open/x":                                     "http://rpm.example.com:8080/open/x",
	} {
		require.Equal(t, want, Redact(text))
	}
	u, err := Parse("https://dl.example.com/t0ken/deb/a%2Bb.deb")
	require.NoError(t, err)
	require.True(t, u.HasSecret())
	require.Equal(t, "https://dl.example.com/SECRET/deb/a%2Bb.deb", u.String())
	require.Equal(t, "/t0ken/deb/a+b.deb", u.Reveal().Path)
}
