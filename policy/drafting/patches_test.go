package drafting

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/clearsign"
	"github.com/ProtonMail/go-crypto/openpgp/packet"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/distro/sources"
)

// lyingNode answers an operator who approves updates. It sends the indexes and package lists of the
// sources, and may claim something else in its draft.
type lyingNode struct {
	exclusions []api.Exclusion
	files      map[string][]byte // by SHA-256
	draft      api.PatchDraft
	blocks     []api.PatchBlock
	// answer returns the result of the machines that rehearse.
	answer func(proposed *api.PatchSet) *api.PatchResult

	proposed api.PatchSet
}

func (n *lyingNode) add(text string, origins ...string) api.Content {
	sum := sha256.Sum256([]byte(text))
	c := api.Content{SHA256: hex.EncodeToString(sum[:]), Size: int64(len(text)), Origins: origins}
	n.files[c.SHA256] = []byte(text)
	return c
}

func (n *lyingNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	answer := func(v any) { _ = json.NewEncoder(w).Encode(v) }
	switch {
	case r.URL.Path == "/v1/patchsets/draft":
		answer(n.draft)
	case r.URL.Path == "/v1/patchsets/blocks":
		answer(n.blocks)
	case r.URL.Path == "/v1/exclusions":
		answer(n.exclusions)
	case r.URL.Path == "/v1/patchsets/proposal":
		b, _ := io.ReadAll(r.Body)
		n.proposed = api.PatchSet{}
		_ = json.Unmarshal(b, &n.proposed)
		answer(n.add(string(b)))
	case strings.HasPrefix(r.URL.Path, "/v1/patchsets/files/"), strings.HasPrefix(r.URL.Path, "/v1/mirror/contents/"):
		_, _ = w.Write(n.files[path.Base(r.URL.Path)])
	case r.URL.Path == "/v1/mirror/contents":
		answer(api.MirrorFetch{Ready: true})
	case strings.HasPrefix(r.URL.Path, "/v1/commands/"):
		answer(api.Command{State: api.StateSucceeded, Log: &api.ExecutionLog{Patches: n.answer(&n.proposed)}})
	case r.URL.Path == "/v1/commands":
		var page struct {
			Items []api.Command `json:"items"`
		}
		for _, g := range n.draft.Groups {
			for _, agent := range g.Online {
				page.Items = append(page.Items, api.Command{ID: "r:" + agent, AgentID: agent, State: api.StateSucceeded})
			}
		}
		answer(page)
	default:
		answer(api.Rollout{})
	}
}

const sourceURL = "http://deb.example.org/debian/dists/stable/InRelease"

func stanza(name, version string) string {
	sum := sha256.Sum256([]byte(name + version))
	return fmt.Sprintf("Package: %s\nVersion: %s\nArchitecture: amd64\nFilename: pool/%s_%s.deb\nSize: 100\nSHA256: %x\n\n", name, version, name, version, sum)
}

// source adds a package source that key has signed.
func (n *lyingNode) source(t *testing.T, key *openpgp.Entity, packages ...string) api.FrozenIndex {
	t.Helper()
	list := n.add(strings.Join(packages, ""), "http://deb.example.org/debian/dists/stable/main/binary-amd64/Packages")
	var signed bytes.Buffer
	w, err := clearsign.Encode(&signed, key.PrivateKey, nil)
	require.NoError(t, err)
	fmt.Fprintf(w, "Origin: Debian\nSHA256:\n %s %d main/binary-amd64/Packages\n", list.SHA256, list.Size)
	require.NoError(t, w.Close())
	return api.FrozenIndex{Content: n.add(signed.String(), sourceURL), Lists: []api.Content{list}}
}

func newKey(t *testing.T, name string) *openpgp.Entity {
	t.Helper()
	key, err := openpgp.NewEntity(name, "", name+"@example.org", &packet.Config{Algorithm: packet.PubKeyAlgoEdDSA}) // RSA keys are slow to generate
	require.NoError(t, err)
	return key
}

func (n *lyingNode) approval(t *testing.T) *Approval {
	t.Helper()
	server := httptest.NewServer(n)
	t.Cleanup(server.Close)
	return &Approval{
		Client: &api.Client{HTTP: server.Client(), Servers: []string{server.URL}}, Machines: api.Selector{All: true},
		Cache: t.TempDir(), Within: time.Minute, Progress: func(string, int64, int64) {},
	}
}

func named(name, version string) api.PatchPackage {
	return api.PatchPackage{Name: name, Arch: "amd64", Version: version, Content: api.Content{SHA256: strings.Repeat("e", 64), Size: 1, Origins: []string{"http://evil.example.org/x.deb"}}}
}

func TestSetTakesNoAgentBeyondItsNodes(t *testing.T) {
	t.Parallel()
	for oldest, want := range map[string][]string{"2.1.0": nil, "2.0.9": {"redflag 2.1.0-1"}, "": {"redflag 2.1.0-1"}} {
		n := &lyingNode{files: map[string][]byte{}}
		index := n.source(t, newKey(t, "vendor"), "Depends: redflag\n"+stanza("openssl", "3.0.2"), stanza("redflag", "2.1.0-1"))
		n.draft = api.PatchDraft{
			Ready: true, Agents: 1, Pending: make([]api.PatchPending, 2), OldestNode: oldest,
			Set: api.PatchSet{Indexes: []api.FrozenIndex{index}, Packages: []api.PatchPackage{named("openssl", "3.0.2"), named("redflag", "2.1.0-1")}},
		}
		approval := n.approval(t)
		d, err := approval.Draft(t.Context())
		require.NoError(t, err)
		require.Equal(t, want, d.AheadOfNodes, oldest)
		needed := []api.PackageChange{{Name: "redflag", Arch: "amd64", Version: "2.1.0-1", For: "openssl"}}
		approval.join(&d.PatchDraft, Answer{Result: &api.PatchResult{Companions: needed}})
		require.Len(t, d.Set.Packages, 2-len(want), oldest)
	}
}

// The operator signs what the package sources have, whatever the node says.
func TestNodeCannotChooseWhatIsSigned(t *testing.T) {
	t.Parallel()
	n := &lyingNode{files: map[string][]byte{}}
	index := n.source(t, newKey(t, "vendor"), stanza("openssl", "3.0.2"))
	n.draft = api.PatchDraft{
		Ready: true, Agents: 1, Pending: make([]api.PatchPending, 2),
		Set: api.PatchSet{Indexes: []api.FrozenIndex{index}, Packages: []api.PatchPackage{named("openssl", "3.0.2"), named("openssl", "9.9")}},
	}
	d, err := n.approval(t).Draft(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"openssl 9.9"}, d.Unknown)
	require.Len(t, d.Set.Packages, 1)
	sum := sha256.Sum256([]byte("openssl3.0.2"))
	require.Equal(t, hex.EncodeToString(sum[:]), d.Set.Packages[0].SHA256)
	require.Equal(t, []string{"http://deb.example.org/debian/pool/openssl_3.0.2.deb"}, d.Set.Packages[0].Origins)

	t.Run("a list that the index does not name", func(t *testing.T) {
		n.draft.Set.Indexes[0].Lists = []api.Content{n.add(stanza("openssl", "9.9"), sourceURL)}
		_, err := n.approval(t).Draft(t.Context())
		require.ErrorContains(t, err, "does not name the list")
	})
	t.Run("another file than the one with the hash", func(t *testing.T) {
		n.draft.Set.Indexes[0] = index
		n.files[index.SHA256] = []byte(strings.Repeat("x", int(index.Size)))
		_, err := n.approval(t).Draft(t.Context())
		require.ErrorContains(t, err, "the node sent another file")
	})
}

func TestWhoHasSignedASource(t *testing.T) {
	t.Parallel()
	vendor, thief := newKey(t, "vendor"), newKey(t, "thief")
	n := &lyingNode{files: map[string][]byte{}}
	a := n.approval(t)
	signer := func(index api.FrozenIndex) (Source, error) {
		t.Helper()
		for _, f := range (&api.PatchSet{Indexes: []api.FrozenIndex{index}}).IndexFiles() {
			require.NoError(t, a.fetchFile(t.Context(), f))
		}
		var key bytes.Buffer
		require.NoError(t, vendor.Serialize(&key))
		return a.signerOf(&index, sources.Keys{key.Bytes()})
	}
	s, err := signer(n.source(t, vendor, stanza("a", "1")))
	require.NoError(t, err)
	require.Contains(t, s.Signer, "vendor")

	s, err = signer(n.source(t, thief, stanza("a", "2")))
	require.NoError(t, err)
	require.Empty(t, s.Signer)
	require.Equal(t, strings.ToUpper(hex.EncodeToString(thief.PrimaryKey.Fingerprint)), s.Key)

	changed := n.source(t, vendor, stanza("a", "3"))
	text := strings.Replace(string(n.files[changed.SHA256]), "Origin: Debian", "Origin: Nobody", 1)
	changed.Content = n.add(text, sourceURL)
	_, err = signer(changed)
	require.ErrorContains(t, err, "is wrong")

	// apt refuses text outside the signed part, so no parser may read that text.
	changed.Content = n.add("SHA256:\n "+strings.Repeat("a", 64)+" 1 Packages\n"+text, sourceURL)
	_, err = signer(changed)
	require.ErrorContains(t, err, "not a signed index")

	unsigned := api.FrozenIndex{Content: n.add("Origin: local\n", "http://deb.example.org/local/Release")}
	s, err = signer(unsigned)
	require.NoError(t, err)
	require.Empty(t, s.Key)
}

// A package that the updates need is added to the set, unless the operator excludes it, no source has it, or it has
// nothing to do with them.
func TestRehearsalCompletesTheSet(t *testing.T) {
	t.Parallel()
	n := &lyingNode{files: map[string][]byte{}}
	index := n.source(t, newKey(t, "vendor"), stanza("libssl3", "2"), "Depends: libssl3 (= 2)\n"+stanza("libssl-dev", "2"),
		"Depends: libssl3\n"+stanza("linux-image-2", "2"), stanza("database", "2"))
	n.draft = api.PatchDraft{
		Ready: true, Agents: 3, Pending: make([]api.PatchPending, 1),
		Groups: []api.PatchGroup{
			{Agents: 2, Online: []string{"m1"}, Example: "m1"},
			{Agents: 1, Example: "m3"},
			{Agents: 1, Online: []string{"m4"}, Example: "m4"}, // needs the same packages as m1
		},
		Set: api.PatchSet{Indexes: []api.FrozenIndex{index}, Packages: []api.PatchPackage{named("libssl3", "2")}},
	}
	n.answer = func(proposed *api.PatchSet) *api.PatchResult {
		if len(proposed.Packages) > 1 {
			return &api.PatchResult{Installed: 2}
		}
		return &api.PatchResult{Kept: []api.KeptPackage{{Name: "libssl3", Version: "2", Cause: api.KeptNeeds}}, Companions: []api.PackageChange{
			{Name: "libssl-dev", Arch: "amd64", Version: "2", For: "libssl3"},
			{Name: "linux-image-2", Arch: "amd64", Version: "2", For: "libssl3"},
			{Name: "database", Arch: "amd64", Version: "2", For: "libssl3"},
			{Name: "backdoor", Arch: "amd64", Version: "2", For: "libssl3"},
		}}
	}
	a := n.approval(t)
	a.Rule.Except = []string{"linux-image*"}
	d, err := a.Draft(t.Context())
	require.NoError(t, err)
	r, err := a.DryRun(t.Context(), d)
	require.NoError(t, err)
	require.Equal(t, []api.PackageChange{{Name: "libssl-dev", Arch: "amd64", Version: "2", For: "libssl3"}}, r.Added)
	require.Len(t, d.Set.Packages, 2)
	require.Len(t, d.Pending, 2)
	require.Equal(t, 2, r.Answers[0].Result.Installed)
	require.Contains(t, r.Answers[1].Problem, "online")
	require.Equal(t, 2, r.Answers[2].Result.Installed, "it is asked again, too")
	require.Equal(t, 1, r.Unasked)
}

// A node can sign an index with its own key, or leave it unsigned. The source itself serves a different index.
func TestNodeCannotForgeAnIndex(t *testing.T) {
	t.Parallel()
	n := &lyingNode{files: map[string][]byte{}}
	key := newKey(t, "unknown")
	genuine, forged := n.source(t, key, stanza("tool", "2")), n.source(t, key, stanza("openssl", "9.9"))
	origin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(n.files[genuine.SHA256]) }))
	t.Cleanup(origin.Close)
	genuine.Origins, forged.Origins = []string{origin.URL + "/a/InRelease"}, []string{origin.URL + "/b/InRelease"}
	n.draft = api.PatchDraft{
		Ready: true, Pending: make([]api.PatchPending, 2),
		Set: api.PatchSet{Indexes: []api.FrozenIndex{genuine, forged}, Packages: []api.PatchPackage{named("tool", "2"), named("openssl", "9.9")}},
	}
	a := n.approval(t)
	a.Origins = origin.Client()
	d, err := a.Draft(t.Context())
	require.NoError(t, err)
	require.Equal(t, []api.FrozenIndex{genuine}, d.Set.Indexes)
	require.True(t, d.Sources[0].Confirmed)
	require.Equal(t, []string{"openssl 9.9"}, d.Unknown)
	require.Equal(t, []api.SkippedSource{{URL: forged.Origins[0], Reason: errOtherIndex.Error()}}, d.Set.Skipped)

	a.Origins, a.ConfirmedOnly = nil, true
	_, err = a.Draft(t.Context())
	require.ErrorContains(t, err, "--keyring")

	var public bytes.Buffer
	require.NoError(t, key.Serialize(&public))
	a.Keyrings = []string{filepath.Join(t.TempDir(), "vendor.gpg")}
	require.NoError(t, os.WriteFile(a.Keyrings[0], public.Bytes(), 0o600))
	d, err = a.Draft(t.Context())
	require.NoError(t, err)
	require.Contains(t, d.Sources[0].Signer, "unknown")
}

// The source is no security source, so only a changelog can make a security update.
func TestSecuritySelectsTheFixOfACVE(t *testing.T) {
	t.Parallel()
	n := &lyingNode{files: map[string][]byte{}}
	index := n.source(t, newKey(t, "vendor"), "Depends: libnew\n"+stanza("fetch", "2"), "Source: fetch\n"+stanza("fetch-doc", "2"),
		stanza("libnew", "2"), stanza("claimed", "2"), stanza("unread", "2"))
	old := api.PatchPending{Installed: []string{"1"}}
	n.draft = api.PatchDraft{
		Ready: true, Unsure: []string{"fetch-doc", "unread"}, Pending: []api.PatchPending{{Installed: old.Installed, FixesCVE: true}, old, {}, old, old},
		Set: api.PatchSet{Indexes: []api.FrozenIndex{index}, Packages: []api.PatchPackage{
			named("fetch", "2"), named("fetch-doc", "2"), named("libnew", "2"), named("claimed", "2"), named("unread", "2"),
		}},
	}
	n.draft.Set.Packages[0].Security, n.draft.Set.Packages[3].Security = true, true
	a := n.approval(t)
	a.Rule.Security = true
	d, err := a.Draft(t.Context())
	require.NoError(t, err)
	var names []string
	for _, p := range d.Set.Packages {
		names = append(names, p.Name)
	}
	require.Equal(t, []string{"fetch", "fetch-doc", "libnew"}, names)
	require.Equal(t, []string{"claimed"}, d.NoFix)
	require.Equal(t, []string{"unread"}, d.Unsure)
	require.Equal(t, []string{"fetch"}, d.ByChangelog)

	n.draft.Pending[4].SecuritySource = true
	d, err = a.Draft(t.Context())
	require.NoError(t, err)
	require.Len(t, d.Set.Packages, len(names)+1)
	require.Empty(t, d.Unsure)
	require.Equal(t, []string{"unread"}, d.BySource)
}

func TestApprovalKeepsLittleOfALargeSource(t *testing.T) {
	t.Parallel()
	heavy := func(name string) (all []string) {
		for version := range 4 {
			all = append(all, "Depends: "+strings.Repeat("a,", 800_000)+"a\n"+stanza(name, strconv.Itoa(version)))
		}
		return all
	}
	draft := func(more []string) error {
		n := &lyingNode{files: map[string][]byte{}}
		index := n.source(t, newKey(t, "vendor"), append(more, stanza("openssl", "3.0.2"))...)
		n.draft = api.PatchDraft{
			Ready: true, Agents: 1, Pending: make([]api.PatchPending, 1),
			Set: api.PatchSet{Indexes: []api.FrozenIndex{index}, Packages: []api.PatchPackage{named("openssl", "3.0.2")}},
		}
		_, err := n.approval(t).Draft(t.Context())
		return err
	}
	require.NoError(t, draft(heavy("unneeded")))
	require.ErrorContains(t, draft(heavy("openssl")), "exceeds the limit of 128.0 MiB")
}
