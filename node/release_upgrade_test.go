package node

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
)

func TestDraftOfAnUpgradeHasTheSourcesOfTheNextRelease(t *testing.T) {
	t.Parallel()
	const listName = "main/binary-amd64/Packages"
	list := fmt.Appendf(nil, "Package: libc6\nVersion: 2\nArchitecture: amd64\nFilename: libc6.deb\nSize: 1\nSHA256: %064d\n\n", 1)
	files := fstest.MapFS{}
	for suite, origin := range map[string]string{
		"debian/dists/oldstable": "Debian", "debian/dists/trixie": "Debian", "debian/dists/trixie-security": "Debian", "vendor/dists/stable": "Vendor",
	} {
		index := fmt.Appendf(nil, "Origin: %s\nLabel: %s\nSHA256:\n %x %d %s\n", origin, suite, sha256.Sum256(list), len(list), listName)
		files[suite+"/InRelease"] = &fstest.MapFile{Data: index}
		files[suite+"/"+listName] = &fstest.MapFile{Data: list}
	}
	source := httptest.NewServer(http.FileServerFS(files))
	t.Cleanup(source.Close)
	var indexes []api.PackageIndex
	for _, suite := range []string{"debian/dists/oldstable", "debian/dists/bookworm-security", "vendor/dists/stable", "late/dists/bookworm"} {
		indexes = append(indexes, api.PackageIndex{URL: source.URL + "/" + suite + "/InRelease", Lists: []string{listName}})
	}
	r := start(t)
	r.set(map[api.SettingKey]string{api.SettingMirrorOrigins: source.Listener.Addr().String()})
	for id, system := range map[string]api.OSFacts{
		"till": {ID: "debian", Version: "12"}, "old": {ID: "debian", Version: "11"}, "desk": {ID: "ubuntu", Version: "24.04"},
	} {
		scan := &api.Inventory{At: time.Now(), Manager: "apt", OS: system, Indexes: indexes, Fingerprint: id}
		require.Nil(t, r.member(id).sends(api.Report{ID: "scan", State: api.StateSucceeded, At: time.Now(), Inventory: scan}))
	}

	var d api.PatchDraft
	require.True(t, eventually(func() bool {
		r.do("/v1/patchsets/draft", api.PatchDraftRequest{ID: "d1", Selector: api.Selector{All: true}, Release: "trixie"}, &d)
		return d.Ready
	}))
	var frozen []string
	for _, index := range d.Set.Indexes {
		frozen = append(frozen, strings.TrimPrefix(index.Origins[0], source.URL))
	}
	require.ElementsMatch(t, []string{"/debian/dists/trixie/InRelease", "/debian/dists/trixie-security/InRelease", "/vendor/dists/stable/InRelease"}, frozen)
	require.Contains(t, fmt.Sprint(d.Set.Skipped), "late/dists/trixie")
	require.Len(t, d.Groups, 1)
	require.Equal(t, "till", d.Groups[0].Fingerprint)
	require.Regexp(t, `do-release-upgrade:\[desk\].*one release at a time.*\[old\]`, fmt.Sprint(d.NotUpgraded))
}

func TestUpgradeHasNoRollbackAndWaitsForACurrentAgent(t *testing.T) {
	t.Parallel()
	r := start(t)
	till := r.member("till")
	r.rollsOutSet("next", till.id, api.PatchSet{Upgrade: &api.ReleaseUpgrade{From: "bookworm", To: "trixie"}})
	err := r.operator.Do(t.Context(), http.MethodPost, "/v1/rollouts/next/rollback", api.RollbackRequest{ID: "back"}, nil)
	require.ErrorContains(t, err, "no rollback")

	require.Empty(t, till.poll(api.PollRequest{Activity: api.ActivityIdle, Protocol: protocol.AllCommands - 1}).Commands)
	require.Equal(t, waits.Unsupported, r.show("next:till").Wait.Code)
	require.Len(t, till.poll(api.PollRequest{Activity: api.ActivityIdle, Protocol: protocol.AllCommands}).Commands, 1, "the refusal has aborted nothing")
}
