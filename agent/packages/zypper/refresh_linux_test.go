package zypper

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/internal/testing/tier"
)

// TestRefreshWithoutTheMesh has the real zypper refresh a repository whose lists the agent cannot get.
func TestRefreshWithoutTheMesh(t *testing.T) {
	tier.Programs(t, "zypper")
	const (
		primary = `<metadata xmlns="http://linux.duke.edu/metadata/common" packages="0"></metadata>`
		index   = `<repomd xmlns="http://linux.duke.edu/metadata/repo"><revision>%d</revision><data type="primary">` +
			`<checksum type="sha256">%x</checksum><location href="repodata/primary.xml"/><size>%d</size></data></repomd>`
	)
	var (
		mu        sync.Mutex
		published = time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)
		requests  []string
	)
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		requests = append(requests, path.Base(r.URL.Path)+" "+r.Header.Get("If-Modified-Since"))
		file, ok := map[string]string{
			"primary.xml": primary, "repomd.xml": fmt.Sprintf(index, published.Unix(), sha256.Sum256([]byte(primary)), len(primary)),
		}[path.Base(r.URL.Path)]
		if !ok {
			http.NotFound(w, r)
			return
		}
		http.ServeContent(w, r, "", published, strings.NewReader(file))
	}))
	t.Cleanup(source.Close)
	root := t.TempDir()
	program := fmt.Sprintf("#!/bin/sh\nZYPP_LOCKFILE_ROOT=%[1]s ZYPP_LOGFILE=%[1]s/log exec zypper --reposd-dir %[1]s/etc/zypp/repos.d \"$@\"\n", root)
	for name, text := range map[string]string{"usr/bin/zypper": program, "etc/zypp/repos.d/shop.repo": "[shop]\ngpgcheck=0\nbaseurl=" + source.URL + "\n"} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o755))
	}
	if os.Geteuid() != 0 {
		tier.Missing(t, "zypper refreshes only as root")
	}
	m := New(&system.System{Root: root, ListsDir: filepath.Join(root, "lists")})
	refresh := func(change time.Duration) []string {
		mu.Lock()
		requests, published = nil, published.Add(change)
		mu.Unlock()
		began := time.Now().Add(-10 * time.Millisecond) // files get their times from a coarser clock
		require.NoError(t, m.Refresh(t.Context(), "", filepath.Join(root, "socket")))
		all, err := m.Lists(t.Context())
		require.NoError(t, err)
		require.True(t, all[0].Checked.After(began))
		mu.Lock()
		defer mu.Unlock()
		require.True(t, published.Equal(all[0].Published))
		old := began.Add(-24 * time.Hour)
		require.NoError(t, os.Chtimes(m.cached("raw", "shop", "repodata/repomd.xml"), old, old))
		return requests
	}
	require.Contains(t, refresh(0), "primary.xml ")
	require.Equal(t, []string{"repomd.xml Wed, 01 Jan 2025 00:00:00 GMT"}, refresh(0))
	refresh(time.Hour)
	require.Equal(t, []string{"repomd.xml Wed, 01 Jan 2025 01:00:00 GMT"}, refresh(0))

	second := "[vendor]\ngpgcheck=0\nbaseurl=" + source.URL + "/vendor\n"
	require.NoError(t, os.WriteFile(filepath.Join(root, "etc/zypp/repos.d/vendor.repo"), []byte(second), 0o644))
	refresh(0)
	require.FileExists(t, m.cached("solv", "vendor", "solv"), "zypper refreshes one repository of two")
}
