package bring

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/bringproto"
	"redflag/p2p/contentstore"
	"redflag/trust"
)

// machine has signed targets, installed payloads that are in no swarm, and a package cache.
type machine struct {
	Files
	t        *testing.T
	dir      string
	signed   map[string]trust.Target
	payloads map[string][]byte // by SHA-256
}

type emptySwarm struct{ Swarm }

func (emptySwarm) Complete() []string { return nil }
func (emptySwarm) Has(string) bool    { return false }

func newMachine(t *testing.T) *machine {
	t.Helper()
	m := &machine{t: t, dir: t.TempDir(), signed: map[string]trust.Target{}, payloads: map[string][]byte{}}
	plenty := func() int64 { return 1 << 30 }
	store, err := contentstore.Open(contentstore.Config{Dir: m.dir, Quota: plenty, Free: plenty, Logger: hclog.NewNullLogger()})
	require.NoError(t, err)
	m.Files = Files{
		Contents: store, Swarm: emptySwarm{}, Installed: func() ([]api.Installed, error) { return nil, nil },
		Target: func(_ context.Context, path string) (trust.Target, error) {
			if target, ok := m.signed[path]; ok {
				return target, nil
			}
			return trust.Target{}, fs.ErrNotExist
		},
		HasRebuilt: func(sum string) bool { return m.payloads[sum] != nil },
		OpenRebuilt: func(sum string) (io.ReadCloser, error) {
			if b, ok := m.payloads[sum]; ok {
				return io.NopCloser(bytes.NewReader(b)), nil
			}
			return nil, fs.ErrNotExist
		},
	}
	return m
}

func hashOf(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// cache adds a file to the package cache.
func (m *machine) cache(text string, common bool) api.Content {
	c := api.Content{SHA256: hashOf([]byte(text)), Size: int64(len(text)), Origins: []string{"http://source.example/dists/stable/InRelease"}}
	require.NoError(m.t, os.WriteFile(m.Contents.Partial(c.SHA256), []byte(text), 0o600))
	require.NoError(m.t, m.Contents.AddFile(m.Contents.Partial(c.SHA256), contentstore.ItemOf(c)))
	if common {
		m.Contents.SetCommon(c.SHA256)
	}
	return c
}

// offers returns the keys that the machine offers when a node asks for files in the name of a target.
func (m *machine) offers(path string, files ...api.Content) []string {
	found, _ := m.find(m.t.Context(), bringproto.List{Keys: map[string][]string{path: keysOf(files...)}})
	return slices.Sorted(maps.Keys(found))
}

func keysOf(files ...api.Content) (keys []string) {
	for _, c := range files {
		keys = append(keys, bringproto.Key(c.SHA256))
	}
	slices.Sort(keys)
	return keys
}

func TestMachineOffersOnlyPackagesOfASignedSetThatCameFromTheCluster(t *testing.T) {
	m := newMachine(t)
	index, shared := m.cache("the index", false), m.cache("from the cluster", true)
	private, unnamed := m.cache("fetched with a password", false), m.cache("in no set", true)
	set, err := json.Marshal(api.PatchSet{
		Indexes:  []api.FrozenIndex{{Content: index}},
		Packages: []api.PatchPackage{{Name: "shared", Arch: "all", Version: "1", Content: shared}, {Name: "private", Arch: "all", Version: "1", Content: private}},
	})
	require.NoError(t, err)
	m.payloads[hashOf(set)] = set
	require.Empty(t, m.offers("patches/1", index, shared), "nobody has signed the set")

	m.signed["patches/1"] = trust.Target{SHA256: hashOf(set), Length: int64(len(set)), Custom: api.TargetCustom{Name: api.PatchesArtifact}}
	require.Equal(t, keysOf(index, shared), m.offers("patches/1", index, shared, private, unnamed))
}

func TestMachineOffersOnlyPublicPartsOfASignedImage(t *testing.T) {
	m := newMachine(t)
	config, public, private := m.cache("{}", true), m.cache("a public layer", true), m.cache("a private layer", false)
	unnamed := m.cache("the layer of another image", true)
	blob := func(c api.Content) string {
		return fmt.Sprintf(`{"mediaType":"application/vnd.oci.image.layer.v1.tar","digest":"sha256:%s","size":%d}`, c.SHA256, c.Size)
	}
	manifest := m.cache(`{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json","config":`+blob(config)+
		`,"layers":[`+blob(public)+","+blob(private)+"]}", true)
	m.signed["shop/1"] = trust.Target{Custom: api.TargetCustom{Install: &api.Install{Images: []string{"registry.example/shop@sha256:" + manifest.SHA256}}}}
	require.Equal(t, keysOf(manifest, config, public), m.offers("shop/1", manifest, config, public, private, unnamed))
}

func TestChangedFileDoesNotLeaveTheMachine(t *testing.T) {
	m := newMachine(t)
	c := m.cache("as it was signed", true)
	f, ok := m.content(c.SHA256)
	require.True(t, ok)
	rest, err := f.openAt(3)
	require.NoError(t, err)
	text, err := io.ReadAll(rest)
	require.NoError(t, err)
	require.NoError(t, rest.Close())
	require.Equal(t, "it was signed", string(text))

	require.NoError(t, os.WriteFile(filepath.Join(m.dir, c.SHA256), []byte("with our secrets"), 0o600))
	_, err = f.openAt(0)
	require.Error(t, err)
}

func TestRebuiltPayloadIsOpenedOnlyForItsUpload(t *testing.T) {
	m, payload := newMachine(t), []byte("rebuilt")
	m.payloads[hashOf(payload)] = payload
	opens, open := 0, m.OpenRebuilt
	m.OpenRebuilt = func(sum string) (io.ReadCloser, error) {
		opens++
		return open(sum)
	}
	files := m.Files.payloads(trust.Target{SHA256: hashOf(payload), Length: int64(len(payload))})
	require.Len(t, files, 1)
	rest, err := files[0].openAt(2)
	require.NoError(t, err)
	require.NoError(t, rest.Close())
	require.Equal(t, 1, opens, "each open hashes the whole file")
}
