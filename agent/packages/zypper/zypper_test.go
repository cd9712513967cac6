package zypper

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/api"
)

func TestReadsWhatZypperWouldDo(t *testing.T) {
	a, err := parse(`<?xml version='1.0'?>
<stream>
<message type="info">Loading repository data...</message>
<install-summary download-size="24467" space-usage-diff="4" packages-to-change="3">
<to-upgrade><solvable type="package" name="shop" edition="2.0-1" arch="noarch" edition-old="1.0-1" arch-old="noarch" summary="t"/></to-upgrade>
<to-install><solvable type="package" name="added" edition="2.0-1" arch="noarch"/><solvable type="patch" name="SUSE-1" edition="1" arch="noarch"/></to-install>
<to-remove><solvable type="package" name="old" edition="1.0-1" arch="noarch"/></to-remove>
</install-summary>
</stream>`)
	require.NoError(t, err)
	require.Equal(t, []api.PackageChange{
		{Name: "shop", Arch: "noarch", Installed: "1.0-1", Version: "2.0-1"},
		{Name: "added", Arch: "noarch", Version: "2.0-1"},
		{Name: "old", Arch: "noarch", Installed: "1.0-1"},
	}, a.changes())
}

// The plugin answers every message, even without an agent: zypper then fetches the packages itself.
func TestPluginAlwaysAnswers(t *testing.T) {
	var out bytes.Buffer
	in := "PLUGINBEGIN\n\n\x00COMMITBEGIN\n\n{\"TransactionStepList\": [{\"type\": \"+\", \"solvable\": {\"n\": \"tool\", \"v\": \"2.0\", \"r\": \"1\", \"a\": \"noarch\"}}]}\x00_DISCONNECT\n\n\x00"
	require.NoError(t, New(&system.System{Root: t.TempDir()}).RunPlugin(t.Context(), t.TempDir()+"/none", strings.NewReader(in), &out))
	require.Equal(t, strings.Repeat("ACK\n\n\x00", 3), out.String())
}

func TestPluginReadsEpochs(t *testing.T) {
	got, err := wanted(`{"TransactionStepList": [{"type": "+", "solvable": {"n": "docker-ce", "e": 3, "v": "27", "r": "1", "a": "x86_64"}}]}`)
	require.NoError(t, err)
	require.Equal(t, map[string]bool{"docker-ce-3:27-1.x86_64": true}, got)
}

func FuzzParse(f *testing.F) {
	f.Add("<stream><update-status><update-list><update kind=\"package\" name=\"a\" edition=\"1\" arch=\"noarch\"/></update-list></update-status></stream>")
	f.Fuzz(func(t *testing.T, text string) {
		a, err := parse(text)
		if err != nil {
			return
		}
		for _, c := range a.changes() {
			require.True(t, api.ValidPackage(c.Name))
		}
	})
}

func TestOnlySomePackagesHaveSeveralVersions(t *testing.T) {
	const conf = "# multiversion = bash\nmultiversion = provides:multiversion(kernel), jdk,provides:driver\nmultiversion.kernels = latest,running\n"
	require.True(t, multiversion("", "kernel-default", "kernel = 6.4\nmultiversion(kernel)\n"))
	require.True(t, multiversion(conf, "jdk", "jdk = 21\n"))
	require.True(t, multiversion(conf, "nvidia", "driver = 2\n"))
	require.False(t, multiversion(conf, "bash", "bash = 5\n"))
}
