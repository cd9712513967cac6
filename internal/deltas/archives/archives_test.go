package archives

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/deltas/archives/archivestest"
	"redflag/internal/deltas/pkgbase"
	"redflag/internal/testing/tier"
)

const (
	debianURL = "http://archive.invalid/"
	ubuntuURL = "http://archive.invalid/ubuntu"
	// lockedSuite wants a password.
	lockedSuite = "http://source.invalid/locked/dists/own/InRelease"
)

// suites has the publisher of each index.
var suites = map[string]string{
	"http://source.invalid/debian/dists/stable/InRelease":     "Debian",
	"http://source.invalid/debian/dists/backports/InRelease":  "Debian Backports",
	"http://source.invalid/debian/own/dists/stable/InRelease": "Shop",
	"http://source.invalid/ubuntu/dists/noble/InRelease":      "Ubuntu",
	"http://source.invalid/mixed/dists/stable/InRelease":      "Debian",
	"http://source.invalid/locked/dists/stable/InRelease":     "Debian",
	lockedSuite: "Shop",
	"http://source.invalid/mixed/dists/own/InRelease": "",
}

// testMirror calls the archive without a network, so that pauses take no real time.
type testMirror struct {
	archive http.Handler
	asked   []time.Time
	stored  int
}

func (m *testMirror) Stream(ctx context.Context, url string) (io.ReadCloser, time.Duration, error) {
	if url == lockedSuite {
		return nil, 0, api.Errorf(api.CodeUnauthenticated, "forbidden")
	}
	if name, ok := suites[url]; ok {
		return io.NopCloser(strings.NewReader("Origin: " + name + "\n")), 0, nil
	}
	m.asked = append(m.asked, time.Now())
	w := httptest.NewRecorder()
	m.archive.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, url, nil))
	switch w.Code {
	case http.StatusOK:
		return io.NopCloser(w.Body), 0, nil
	case http.StatusNotFound:
		return nil, 0, api.Errorf(api.CodeNotFound, "not found")
	}
	return nil, time.Duration(api.RetryAfter(w.Header(), time.Now())), api.Errorf(api.CodeUnavailable, "status %d", w.Code)
}

func (m *testMirror) PutFile(src *io.SectionReader) (api.Content, error) {
	m.stored++
	content, err := io.ReadAll(src)
	return api.Content{SHA256: fmt.Sprintf("%x", sha256.Sum256(content))}, err
}

func (*testMirror) Complete(api.Content) bool { return true }
func (*testMirror) FreeDisk() int64           { return 1 << 30 }

func newArchives(t *testing.T, archive http.Handler, urls ...string) (*Archives, *testMirror) {
	t.Helper()
	m := &testMirror{archive: archive}
	indexes := func() []string { return slices.Collect(maps.Keys(suites)) }
	return New(Config{Mirror: m, URLs: func() []string { return urls }, Indexes: indexes, Scratch: t.TempDir()}), m
}

func wanted(source, name string) Wanted {
	p := pkgbase.Package{Name: name, Version: "1:2.0+dfsg-1~u1", Arch: "all"}
	return Wanted{p, "http://source.invalid/" + source + "/pool/main/s/source/" + name + "_3_all.deb", 50_000}
}

func buildDeb(t *testing.T, name string) (path string) {
	t.Helper()
	tier.Programs(t, "dpkg-deb")
	cmd := exec.Command("sh", "-ec", `umask 022; mkdir -p p/DEBIAN; head -c 50000 >p/data; (cd p; md5sum data >DEBIAN/md5sums)
		printf 'Package: %s\nVersion: %s\nArchitecture: all\n' $0 $1 >p/DEBIAN/control; dpkg-deb -Zgzip --build p p.deb`, name, wanted("", name).Version)
	cmd.Dir = t.TempDir()
	cmd.Stdin = io.LimitReader(rand.Reader, 50_000)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return filepath.Join(cmd.Dir, "p.deb")
}

func fetch(t *testing.T, as *Archives, source, name string) error {
	t.Helper()
	_, err := as.Fetch(t.Context(), wanted(source, name))
	return err
}

func TestDebianIsAskedSlowlyAndOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := archivestest.New(t, buildDeb(t, "g++"))
		as, m := newArchives(t, server, ubuntuURL, debianURL)
		var callers sync.WaitGroup
		for range 3 {
			callers.Go(func() {
				assert.NoError(t, fetch(t, as, "debian", "g++"))
				assert.ErrorIs(t, fetch(t, as, "debian", "gone"), ErrMissing)
			})
		}
		callers.Wait()
		later := wanted("debian", "g++")
		later.UpdateSize++
		_, err := as.Fetch(t.Context(), later)
		require.NoError(t, err)
		require.Equal(t, "/mr/binary/g++/1:2.0+dfsg-1~u1/binfiles", server.Requests()[0])
		require.Len(t, m.asked, 3)
		require.Equal(t, 2*interval, m.asked[2].Sub(m.asked[0]))
		require.Empty(t, as.Failures())

		m.archive = archivestest.New(t, buildDeb(t, "gone"))
		time.Sleep(answerLife + time.Second)
		require.NoError(t, fetch(t, as, "debian", "gone"))
	})
}

func TestUbuntuIsSearchedBackInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // on 2000-01-01
		server := archivestest.New(t, buildDeb(t, "one"), buildDeb(t, "two"))
		server.From = time.Now().AddDate(0, 0, -40)
		server.Until = time.Now().AddDate(0, 0, -30)
		as, _ := newArchives(t, server, debianURL, ubuntuURL)
		require.NoError(t, fetch(t, as, "ubuntu", "one"))
		before := len(server.Requests())
		require.NoError(t, fetch(t, as, "ubuntu", "two"))
		require.Equal(t, []string{"/ubuntu/19991126T000000Z/pool/main/s/source/two_2.0+dfsg-1~u1_all.deb"}, server.Requests()[before:])
		require.ErrorIs(t, fetch(t, as, "ubuntu", "gone"), ErrMissing)
	})
}

func TestPrivateNamesAreNotSent(t *testing.T) {
	as, m := newArchives(t, http.NotFoundHandler(), debianURL, ubuntuURL)
	for _, source := range []string{"debian/own", "mixed", "locked", "unknown"} {
		require.ErrorIs(t, fetch(t, as, source, "secret"), ErrMissing)
	}
	require.Empty(t, m.asked)
}

// busyOnce refuses the first request.
func busyOnce(seconds string, then http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if seconds == "" {
			then.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Retry-After", seconds)
		w.WriteHeader(http.StatusTooManyRequests)
		seconds = ""
	}
}

func TestRetryAfterIsHonoured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := archivestest.New(t, buildDeb(t, "one"))
		as, m := newArchives(t, busyOnce("30", server), debianURL)
		require.NoError(t, fetch(t, as, "debian", "one"))
		require.Equal(t, 30*time.Second, m.asked[1].Sub(m.asked[0]))

		as, m = newArchives(t, busyOnce("7200", server), debianURL)
		for range 2 {
			require.ErrorContains(t, fetch(t, as, "debian", "one"), "429", "no machine waits so long")
			time.Sleep(time.Hour)
		}
		require.Len(t, m.asked, 1)
		require.Len(t, as.Failures(), 1)
		require.NoError(t, fetch(t, as, "debian", "one"))
		require.Empty(t, as.Failures())
	})
}

func TestAnEndlessAnswerIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		as, _ := newArchives(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }), debianURL)
		require.Error(t, fetch(t, as, "debian", "one"))
		require.Len(t, as.Failures(), 1)
	})
}

func TestAnArchiveWithoutAnythingIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		as, _ := newArchives(t, http.NotFoundHandler(), debianURL)
		for i := range doubtfulMisses {
			require.ErrorIs(t, fetch(t, as, "debian", fmt.Sprint("p", i)), ErrMissing)
		}
		require.Len(t, as.Failures(), 1)
	})
}

func TestWrongFilesStayOutOfTheMirror(t *testing.T) {
	one, err := os.ReadFile(buildDeb(t, "one"))
	require.NoError(t, err)
	for _, c := range []struct {
		name, body string
		want       error
	}{
		{"other", string(one), errWrongFile},
		{"one", string(one[:len(one)/2]), errWrongFile},
		{"one", "<html>", errWrongFile},
		{"one", strings.Repeat(string(one), mostShrinkage+1), ErrMissing},
	} {
		as, m := newArchives(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, c.body) }), ubuntuURL)
		require.ErrorIs(t, fetch(t, as, "ubuntu", c.name), c.want)
		require.ErrorIs(t, fetch(t, as, "ubuntu", c.name), ErrMissing)
		require.Len(t, m.asked, 1)
		require.Zero(t, m.stored)
	}
}

func TestFolderGivesOnlyItsOwnPackages(t *testing.T) {
	folder := Folder{Dir: filepath.Join(t.TempDir(), "old")}
	take := func() error {
		_, err := folder.Fetch(t.Context(), &testMirror{}, wanted("", "one").Package)
		return err
	}
	require.ErrorIs(t, take(), ErrMissing)

	outside := buildDeb(t, "one")
	require.NoError(t, os.MkdirAll(filepath.Join(folder.Dir, "sub"), 0o700))
	require.NoError(t, os.Symlink(outside, filepath.Join(folder.Dir, "link.deb")))
	require.NoError(t, os.Symlink(filepath.Dir(outside), filepath.Join(folder.Dir, "link")))
	require.ErrorIs(t, take(), ErrMissing)

	inside := filepath.Join(folder.Dir, "sub", "any.deb")
	require.NoError(t, os.WriteFile(inside, nil, 0o600)) // a copy has begun
	require.ErrorIs(t, take(), ErrMissing)
	require.NoError(t, os.Rename(outside, inside))
	require.NoError(t, take())
}

func FuzzListing(f *testing.F) {
	f.Add(`{"result":[{"architecture":"all","hash":"../other"},{"architecture":"all","hash":"` + strings.Repeat("a", 40) + `"}]}`)
	f.Fuzz(func(t *testing.T, listing string) {
		hash, err := hashIn(strings.NewReader(listing), "all")
		require.Equal(t, err == nil, hash != "")
		require.Empty(t, strings.Trim(hash, "0123456789abcdef"))
	})
}
