package apt_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/packages/apt"
	"redflag/agent/packages/apt/apttest"
	"redflag/agent/packages/patchset"
	"redflag/api"
)

func TestRefusedPackageHoldsBackOnlyWhatNeedsIt(t *testing.T) {
	t.Parallel()
	var index strings.Builder
	set := &api.PatchSet{Closed: true}
	for name, needs := range map[string]string{"free": "base", "paid": "base", "paid-new": "base", "plugin": "paid (>= 2)", "tool": "paid-new"} {
		fmt.Fprintf(&index, "Package: %s\nVersion: 2\nArchitecture: all\nDepends: %s\nFilename: %s_2+esm~1.deb\nSize: %d\nSHA256: %x\n\n",
			name, needs, name, len(name), sha256.Sum256([]byte(name)))
		set.Packages = append(set.Packages, apttest.Parse(name+":all 2"))
	}
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch name, _, isPackage := strings.Cut(path.Base(r.URL.Path), "_"); {
		case name == "Packages":
			fmt.Fprint(w, index.String())
		case !isPackage:
			http.NotFound(w, r)
		case strings.HasPrefix(name, "paid"):
			w.WriteHeader(http.StatusUnauthorized)
		default:
			fmt.Fprint(w, name)
		}
	}))
	t.Cleanup(source.Close)
	m := apttest.NewMachine(t, []string{source.URL}, "base:all 1", "free:all 1", "paid:all 1", "plugin:all 1", "tool:all 1")
	job := &patchset.Job{Set: set, Binary: m.Path("redflag"), Ahead: true, File: m.Path("set"), Dir: m.Path("job"), Saved: m.Path("saved")}
	plan, err := apt.New(m.System).Prepare(t.Context(), job, io.Discard)
	require.NoError(t, err)
	require.Equal(t, "free 2", patchset.Names(plan.Changes))
	reasons := map[string]string{}
	for _, k := range plan.Result.Kept {
		reasons[k.Name] = k.Reason
	}
	require.Len(t, reasons, 4)
	require.Contains(t, reasons["paid"], "401")
	require.Contains(t, reasons["tool"], "paid-new")
}

// No node answers, and a hotspot sends its login page for every package.
func TestWrongFileDuringAnOutageIsANetworkError(t *testing.T) {
	t.Parallel()
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path.Base(r.URL.Path) {
		case "Packages":
			fmt.Fprintf(w, "Package: web\nVersion: 2\nArchitecture: all\nFilename: web_2.deb\nSize: 5\nSHA256: %x\n", sha256.Sum256([]byte("web 2")))
		case "web_2.deb":
			fmt.Fprint(w, "login")
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(source.Close)
	m := apttest.NewMachine(t, []string{source.URL}, "web:all 1")
	set := &api.PatchSet{Packages: []api.PatchPackage{apttest.Parse("web:all 2")}}
	job := &patchset.Job{Set: set, Binary: m.Path("redflag"), Ahead: true, File: m.Path("set"), Dir: m.Path("job"), Saved: m.Path("saved")}
	_, err := apt.New(m.System).Prepare(t.Context(), job, io.Discard)
	require.ErrorContains(t, err, "Hash Sum mismatch")
	require.Equal(t, api.ErrorNetwork, api.ClassOf(err))
}
