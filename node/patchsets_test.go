package node

import (
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/tier"
)

// packageSource serves one file at every path. Until open is called it refuses all requests.
func packageSource(t *testing.T, file string) (source *httptest.Server, open func()) {
	t.Helper()
	var ready atomic.Bool
	source = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !ready.Load() {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		_, _ = io.WriteString(w, file)
	}))
	t.Cleanup(source.Close)
	return source, func() { ready.Store(true) }
}

// approve publishes a patch set with one file.
func (r *running) approve(source *httptest.Server, file string) {
	r.t.Helper()
	sum := sha256.Sum256([]byte(file))
	set, err := json.Marshal(api.PatchSet{Frozen: time.Now(), Indexes: []api.FrozenIndex{{
		Content: api.Content{SHA256: hex.EncodeToString(sum[:]), Size: int64(len(file)), Origins: []string{source.URL + "/InRelease"}},
	}}})
	require.NoError(r.t, err)
	r.seeds(r.published(api.PatchesArtifact, "1", set).InfoHash)
}

// patchSet returns the state of the approved set, which is empty until the node knows it.
func (r *running) patchSet() (s api.PatchSetStatus) {
	r.t.Helper()
	var all []api.PatchSetStatus
	require.NoError(r.t, r.operator.Do(r.t.Context(), http.MethodGet, "/v1/patchsets", nil, &all))
	if len(all) == 1 {
		s = all[0]
	}
	return s
}

// awaitRegion waits until a region has as many files of the approved set as want has, and also a problem if
// want has one.
func (r *running) awaitRegion(want api.PatchRegionStatus) {
	r.t.Helper()
	require.True(r.t, eventually(func() bool {
		return slices.ContainsFunc(r.patchSet().Regions, func(got api.PatchRegionStatus) bool {
			return got.Here == want.Here && (got.Problem != "") == (want.Problem != "") && strings.Contains(got.Problem, want.Problem)
		})
	}), "%+v", r.patchSet())
}

func TestPatchSetSaysWhyAFileIsMissing(t *testing.T) {
	t.Parallel()
	const index = "the index of a package source"
	source, open := packageSource(t, index)
	r := start(t)
	r.set(map[api.SettingKey]string{api.SettingMirrorOrigins: source.Listener.Addr().String()})
	r.approve(source, index)
	r.awaitRegion(api.PatchRegionStatus{Problem: "404"})
	t.Run("until the source has it", func(t *testing.T) {
		tier.Release(t, "waits until the mirror has forgotten a failure")
		r.t = t
		open()
		r.awaitRegion(api.PatchRegionStatus{Here: 1})
	})
}

// A region that has not received a patch set yet lacks its files: the set is not complete, or an
// operator would start the rollout too early.
func TestPatchSetWaitsForEveryRegion(t *testing.T) {
	t.Parallel()
	const index = "the index of a package source"
	source, open := packageSource(t, index)
	open()
	eu := startWith(t, patient)
	us := eu.join("n2", func(c *Config) { nonVoter(c); c.Region = "us" })
	eu.set(map[api.SettingKey]string{api.SettingMirrorOrigins: source.Listener.Addr().String()})
	quota := func(size string) {
		_, err := eu.patch(api.SettingsChange{Values: map[api.SettingKey]string{api.SettingNodeCacheQuota: size}, Layer: layer(t, "node:n2")})
		require.NoError(t, err)
		require.True(t, eventually(func() bool { return us.node.replica.Settings().Get(api.SettingNodeCacheQuota) == size }))
	}
	quota("1B") // n2 fetches no payload

	eu.approve(source, index)
	eu.awaitRegion(api.PatchRegionStatus{Here: 1})
	s := eu.patchSet()
	require.False(t, s.Complete(), "%+v", s)
	require.Equal(t, []api.PatchRegionStatus{{Region: "eu", Here: 1, Total: 1}, {Region: "us", Total: 1}}, s.Regions)

	quota("0B")
	require.True(t, eventually(func() bool { s := eu.patchSet(); return s.Complete() }), "%+v", eu.patchSet())
}

// The node that an operator has supplied with a file need not be the one that keeps it for the region.
func TestPatchSetFindsAFileThatOneNodeHas(t *testing.T) {
	t.Parallel()
	const index = "the index of a package source"
	source, _ := packageSource(t, index)
	first := startWith(t, patient)
	supplied, keeper := first, first.join("n2", nonVoter)
	first.set(map[api.SettingKey]string{api.SettingMirrorOrigins: source.Listener.Addr().String()})
	sum := sha256.Sum256([]byte(index))
	c := api.Content{SHA256: hex.EncodeToString(sum[:]), Size: int64(len(index)), Origins: []string{source.URL + "/InRelease"}}
	require.True(t, eventually(func() bool {
		return len(supplied.node.nodes.AliveByID()) == 2 && len(keeper.node.nodes.AliveByID()) == 2
	}))
	if supplied.node.mirror.Responsible(c) {
		supplied, keeper = keeper, supplied
	}
	_, err := supplied.node.mirror.Put([]byte(index))
	require.NoError(t, err)
	require.NoError(t, keeper.node.mirror.Keep(t.Context(), c))
}

func TestDraftHasSourcesWithSHA512(t *testing.T) {
	t.Parallel()
	list, files := []byte(`<metadata packages="0"/>`), fstest.MapFS{}
	for kind, sum := range map[string]any{"sha256": sha256.Sum256(list), "sha512": sha512.Sum512(list)} {
		files[kind+"/repodata/primary.xml"] = &fstest.MapFile{Data: list}
		files[kind+"/repodata/repomd.xml"] = &fstest.MapFile{Data: fmt.Appendf(nil, `<repomd><data type="primary"><checksum type=%q>%x</checksum>
			<location href="repodata/primary.xml"/><size>%d</size></data></repomd>`, kind, sum, len(list))}
	}
	source := httptest.NewServer(http.FileServerFS(files))
	t.Cleanup(source.Close)
	r := start(t)
	r.set(map[api.SettingKey]string{api.SettingMirrorOrigins: source.Listener.Addr().String()})
	m := r.member("a1")
	r.order("s1", api.Plan{}, m.id)
	m.awaitCommand()
	require.Nil(t, m.sends(api.Report{ID: "s1", CommandID: api.CommandID("s1", m.id), State: api.StateSucceeded, At: time.Now(), Inventory: &api.Inventory{
		At: time.Now(), Manager: "dnf", Indexes: []api.PackageIndex{{URL: source.URL + "/sha256/repodata/repomd.xml"}, {URL: source.URL + "/sha512/repodata/repomd.xml"}},
	}}))
	draft := func(id, query string) api.PatchSet {
		var d api.PatchDraft
		require.True(t, eventually(func() bool {
			r.do("/v1/patchsets/draft"+query, api.PatchDraftRequest{ID: id, Selector: api.Selector{All: true}}, &d)
			return d.Ready
		}))
		return d.Set
	}
	require.Len(t, draft("d1", "").Indexes, 2)
	require.Len(t, draft("d2", "?sha512=true").Indexes, 2)
}

func TestDraftTakesNoAgentBeyondItsNodes(t *testing.T) {
	t.Parallel()
	list := fmt.Appendf(nil, "Package: redflag\nVersion: 2.1.0-1\nArchitecture: amd64\nFilename: redflag.deb\nSize: 1\nSHA256: %x\n\n", sha256.Sum256([]byte("x")))
	index := fmt.Appendf(nil, "Origin: RedFlag\nSHA256:\n %x %d Packages\n", sha256.Sum256(list), len(list))
	source := httptest.NewServer(http.FileServerFS(fstest.MapFS{"InRelease": {Data: index}, "Packages": {Data: list}}))
	t.Cleanup(source.Close)
	r := startWith(t, func(c *Config) { c.Version = "2.1.0" })
	r.set(map[api.SettingKey]string{api.SettingMirrorOrigins: source.Listener.Addr().String()})
	require.Nil(t, r.member("a1").sends(api.Report{ID: "scan", State: api.StateSucceeded, At: time.Now(), Inventory: &api.Inventory{
		At: time.Now(), Manager: "apt", Pending: 1, Indexes: []api.PackageIndex{{URL: source.URL + "/InRelease", Lists: []string{"Packages"}}},
		Updates: []api.PackageUpdate{{Name: "redflag", Arch: "amd64", Installed: "2.0.0-1", Candidate: "2.1.0-1"}},
	}}))
	draft := func(id string) (d api.PatchDraft) {
		require.True(t, eventually(func() bool {
			r.do("/v1/patchsets/draft", api.PatchDraftRequest{ID: id, Selector: api.Selector{All: true}}, &d)
			return d.Ready
		}))
		return d
	}
	require.Len(t, draft("d1").Set.Packages, 1)

	r.join("n2", func(c *Config) { nonVoter(c); c.Version = "2.0.0" })
	require.True(t, eventually(func() bool { return r.node.nodes.OldestVersion() == "2.0.0" }))
	d := draft("d2")
	require.Empty(t, d.Set.Packages)
	require.Equal(t, []string{"redflag 2.1.0-1"}, d.AheadOfNodes)
}

func TestNoSafetyNetIsKnownForEachMachine(t *testing.T) {
	t.Parallel()
	r := start(t)
	for id, reasons := range map[string][]string{"a1": {"LVM"}, "a2": nil, "a3": {"LVM", "passphrase"}, "other": {"LVM"}} {
		r.member(id).poll(api.PollRequest{Readiness: &api.Readiness{NoSafetyNet: reasons}})
	}
	got := r.node.presence.NoSafetyNet(t.Context(), api.Selector{Agents: []string{"a1", "a2", "a3"}})
	require.Equal(t, map[string][]string{"LVM": {"a1", "a3"}, "passphrase": {"a3"}}, got)
}

func TestNodeKnowsWhichMachinesMayNotPatch(t *testing.T) {
	t.Parallel()
	r := start(t)
	for id, mayNot := range map[string]bool{"a1": false, "a2": true, "other": true} {
		r.member(id).poll(api.PollRequest{Readiness: &api.Readiness{MayNotPatch: mayNot}})
	}
	offline := *r.node.presence.Last("a2")
	offline.LastPoll = offline.LastPoll.AddDate(0, 0, -3)
	r.node.presence.Put(&offline)
	require.Equal(t, []string{"a2"}, r.node.presence.MayNotPatch(t.Context(), api.Selector{Agents: []string{"a1", "a2"}}))
}
