package conformance

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/trust"
	"redflag/trust/trusttest"
)

const someInfoHash = "0123456789abcdef0123456789abcdef01234567"

// world is a TUF repository behind HTTP, and the directories of a client.
type world struct {
	t        *testing.T
	repo     *trusttest.Repository
	url, dir string

	mu        sync.Mutex
	payloads  map[string][]byte
	requested []string
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{t: t, repo: trusttest.NewRepository(t), dir: t.TempDir(), payloads: map[string][]byte{}}
	for _, d := range []string{"metadata", "targets"} {
		require.NoError(t, os.Mkdir(filepath.Join(w.dir, d), 0o700))
	}
	srv := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.requested = append(w.requested, r.URL.Path)
		data := w.payloads[r.URL.Path]
		if name, ok := strings.CutPrefix(r.URL.Path, "/metadata/"); ok {
			data = w.repo.File(name)
		}
		if data == nil {
			http.NotFound(rw, r)
			return
		}
		_, _ = rw.Write(data)
	}))
	t.Cleanup(srv.Close)
	w.url = srv.URL
	root := filepath.Join(w.dir, "pinned.json")
	require.NoError(t, os.WriteFile(root, w.repo.Root(), 0o600))
	require.NoError(t, w.client().Init(root))
	require.Empty(t, w.requests(), "Init needs no repository")
	return w
}

func (w *world) client(targets ...string) *Client {
	return &Client{
		MetadataURL: w.url + "/metadata", MetadataDir: filepath.Join(w.dir, "metadata"),
		TargetBase: w.url + "/targets", TargetDir: filepath.Join(w.dir, "targets"), TargetNames: targets,
	}
}

func (w *world) refresh() error { return w.client().Refresh(w.t.Context()) }

func (w *world) download(names ...string) error { return w.client(names...).Download(w.t.Context()) }

func (w *world) requests() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	requested := w.requested
	w.requested = nil
	return requested
}

func (w *world) publish(version, payload string) trust.Target {
	w.t.Helper()
	target := w.repo.Publish("app", version, "app", []byte(payload), someInfoHash, 1<<18)
	w.serve(target, payload)
	return target
}

func (w *world) serve(t trust.Target, payload string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	dir, name, _ := strings.Cut(t.Path, "/")
	w.payloads["/targets/"+dir+"/"+t.SHA256+"."+name] = []byte(payload)
}

func (w *world) downloaded(path string) string {
	b, _ := os.ReadFile(filepath.Join(w.dir, "targets", strings.ReplaceAll(path, "/", "%2F")))
	return string(b)
}

func TestDownloads(t *testing.T) {
	w := newWorld(t)
	target := w.publish("1.0.0", "one")
	require.Error(t, w.download("app/9.9.9"), "not signed")
	require.NoError(t, w.download(target.Path))
	require.Equal(t, "one", w.downloaded(target.Path))
	w.requests()
	require.NoError(t, w.download(target.Path))
	require.Equal(t, []string{"/metadata/2.root.json", "/metadata/timestamp.json"}, w.requests(), "a downloaded target is not fetched again")

	changed := w.publish("2.0.0", "two")
	w.serve(changed, "too")
	require.Error(t, w.download(changed.Path), "wrong hash")
	w.serve(changed, "two and more")
	require.Error(t, w.download(changed.Path), "too long")
	require.Empty(t, w.downloaded(changed.Path))
	require.Error(t, w.download(target.Path, changed.Path), "the second of two fails")
	w.serve(changed, "two")
	require.NoError(t, w.download(target.Path, changed.Path))
	require.Equal(t, "two", w.downloaded(changed.Path))
}

func TestRefusesOldAndForgedMetadata(t *testing.T) {
	w := newWorld(t)
	w.publish("1.0.0", "one")
	require.NoError(t, w.refresh())
	trusted := filepath.Join(w.dir, "metadata", "timestamp.json")
	before, err := os.ReadFile(trusted)
	require.NoError(t, err)

	w.repo.RollBackTo(1)
	require.Error(t, w.refresh(), "rollback")
	w.publish("2.0.0", "two")
	w.repo.Tamper("timestamp.json")
	require.Error(t, w.refresh(), "forged")
	after, err := os.ReadFile(trusted)
	require.NoError(t, err)
	require.Equal(t, before, after, "the trusted metadata stays")

	w.repo.RotateRoot(true)
	w.publish("3.0.0", "three")
	require.NoError(t, w.refresh(), "a genuine update is accepted, under the new root")
	trusttest.SignOnline(w.repo, "timestamp.json", func(s *metadata.TimestampType) {
		s.Version++
		s.Expires = time.Now().Add(-time.Hour)
	})
	require.Error(t, w.refresh(), "expired")
}

// Two names in one call share a verifier. The role that the second is found in was
// fetched for the first, and the delegator of the second does not delegate to it.
func TestChecksACachedRoleAgain(t *testing.T) {
	w := newWorld(t)
	first := trusttest.Target("app", "1.0.0", "app", []byte("x"), someInfoHash, 1<<18)
	second := trusttest.Target("kernel", "1.0.0", "kernel", []byte("evil"), someInfoHash, 1<<18)
	w.repo.DelegateTwice("shared", first, second)
	w.serve(first, "x")
	w.serve(second, "evil")
	require.Error(t, w.download(first.Path, second.Path))
	require.Equal(t, "x", w.downloaded(first.Path))
	require.Empty(t, w.downloaded(second.Path))
}

func TestFollowsDate(t *testing.T) {
	w := newWorld(t)
	w.publish("1.0.0", "one")
	bin := filepath.Join(w.dir, "bin")
	require.NoError(t, os.Mkdir(bin, 0o700))
	script := fmt.Sprintf("#!/bin/sh\necho %d\n", time.Now().Add(9*24*time.Hour).Unix())
	require.NoError(t, os.WriteFile(filepath.Join(bin, "date"), []byte(script), 0o700))
	t.Setenv("PATH", bin)
	require.NoError(t, w.refresh())
	t.Setenv("REDFLAG_TEST_DATE", "1")
	require.Error(t, w.refresh(), "the snapshot has expired at the time that date prints")
}
