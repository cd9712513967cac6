//go:build unix

package apt_test

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/packages/apt"
	"redflag/agent/packages/apt/apttest"
)

// TestUnchangedSourceIsConfirmedWithoutDownload refreshes with the real apt.
func TestUnchangedSourceIsConfirmedWithoutDownload(t *testing.T) {
	t.Parallel()
	const packages = "Package: tool\nVersion: 1\nArchitecture: all\nFilename: tool.deb\nSize: 1\n\n"
	release := fmt.Sprintf("Date: Wed, 01 Jan 2025 00:00:00 UTC\nSHA256:\n %x %d Packages\n", sha256.Sum256([]byte(packages)), len(packages))
	for name, files := range map[string]map[string]string{
		"without an index":       {"/Packages": packages},
		"with an unsigned index": {"/Packages": packages, "/Release": release},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var (
				downloads atomic.Int32
				down      atomic.Bool
			)
			source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				file, ok := files[path.Clean(r.URL.Path)]
				if !ok || down.Load() {
					http.NotFound(w, r)
					return
				}
				if r.Header.Get("If-Modified-Since") == "" {
					downloads.Add(1)
				}
				http.ServeContent(w, r, "", time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC), strings.NewReader(file))
			}))
			t.Cleanup(source.Close)
			m := apttest.NewMachine(t, []string{source.URL})
			m.ListsDir = m.Path("own")
			manager := apt.New(m.System)
			refresh := func() time.Time {
				err := manager.Refresh(t.Context(), m.Path("redflag"), "")
				require.Equal(t, down.Load(), err != nil, "%v", err)
				all, err := manager.Lists(t.Context())
				require.NoError(t, err)
				return all[0].Checked
			}
			first := refresh()
			require.NotZero(t, first)
			lastDownload := time.Now().AddDate(0, -1, 0)
			require.NoError(t, os.Chtimes(m.Path("own/lists/partial"), lastDownload, lastDownload))
			second := refresh()
			require.True(t, second.After(first), "the source has confirmed the list")
			require.EqualValues(t, len(files), downloads.Load())
			down.Store(true)
			require.False(t, refresh().After(second))
		})
	}
}
