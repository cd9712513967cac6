package patches

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestSetupTakesOnlyKnownVendorsByDefault(t *testing.T) {
	const thief = "dl.google.com.example.org/linux/chrome/deb"
	answers := map[string]any{
		"/v1/mirror/origins": []api.OriginUse{{Host: "archive.raspberrypi.com"}, {Host: "download.docker.com"}, {Host: "dl.google.com.example.org"}},
		"/v1/patches/agents": map[string]any{"items": []api.PatchAgent{{Agent: "till", Caveat: api.Caveat{Cause: api.CaveatUnjudged}}}},
		"/v1/agents/till":    api.Agent{Inventory: &api.Inventory{Updates: []api.PackageUpdate{{Name: "google-chrome-stable", Vendor: thief}}}},
		"/v1/policies":       []api.PolicyStatus{},
	}
	changes := make(chan string, 1)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPatch {
			body, _ := io.ReadAll(r.Body)
			changes <- string(body)
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answers[r.URL.Path])
	}))
	defer node.Close()
	s, _ := testSetup(t, "")
	s.yes, s.policy = true, &offeredPolicy{}
	s.client = &api.Client{Servers: []string{node.URL}, HTTP: node.Client()}
	run := func(given ...string) (printed string) {
		var out bytes.Buffer
		s.cmd.SetOut(&out)
		require.NoError(t, s.run(t.Context(), []setupStep{&vendorsStep{given: given}}))
		return out.String()
	}

	require.Regexp(t, `count as security updates.*: archive.raspberrypi.com\. .*\n.*names a CVE: download.docker.com, `+thief, run())
	require.Contains(t, <-changes, `"patches.security_sources":"archive.raspberrypi.com"`)

	answers["/v1/policies"] = []api.PolicyStatus{{Name: usualPolicy}}
	require.Contains(t, run(), "names a CVE: archive.raspberrypi.com")
	require.Empty(t, changes, "a repeated setup keeps the answer none")

	s.settings.Layers = []api.SettingValue{{Layer: clusterLayer, Key: api.SettingSecuritySources, Value: thief + ", example.org"}}
	run()
	require.Empty(t, changes, "what a node claims is not written back")
	run("download.docker.com")
	require.Contains(t, <-changes, `"patches.security_sources":"download.docker.com"`)

	s.settings.Layers, s.policy.values = nil, config{"when": "tuesday"}
	require.Empty(t, run(), "this policy installs all updates anyway")
	require.ErrorContains(t, s.run(t.Context(), []setupStep{&vendorsStep{given: []string{"*.example.org"}}}), "a repository is a host")
}
