package meter

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/testwait"
)

const size = 1 << 20

// downloader returns a function that downloads size bytes, always on the same connection.
func downloader(t *testing.T, m *Meter, dialled Purpose) func(Purpose) {
	t.Helper()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, size)) }))
	t.Cleanup(srv.Close)
	transport := &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		return m.Network(dialled).Dial(ctx, &net.Dialer{}, network, addr)
	}}
	return func(p Purpose) {
		req, err := http.NewRequestWithContext(m.WithPurpose(t.Context(), p), http.MethodGet, srv.URL, nil)
		require.NoError(t, err)
		resp, err := transport.RoundTrip(req)
		require.NoError(t, err)
		defer resp.Body.Close()
		_, err = io.Copy(io.Discard, resp.Body)
		require.NoError(t, err)
	}
}

func outside(net.Addr) bool { return false }

func TestBytesCountForTheirPurpose(t *testing.T) {
	m := New(nil, outside)
	get := downloader(t, m, Packages)
	get(Images)
	get(Payloads)
	downloader(t, m, Polls)(Images) // an announce during a download
	counts := Counts(m.Read().Bytes)
	for _, p := range []Purpose{Images, Payloads, Polls} {
		require.InEpsilon(t, size, counts[p][Down], 0.05)
		require.Positive(t, counts[p][Up])
	}
	require.Zero(t, counts.Of(Packages))
}

func TestBytesInsideTheSiteAreFree(t *testing.T) {
	m := New(nil, func(net.Addr) bool { return true })
	downloader(t, m, Packages)(Packages)
	require.Zero(t, m.Read().Bytes)
}

func TestDownloadIsSavedWithoutAShutdown(t *testing.T) {
	m, path := New(nil, outside), filepath.Join(t.TempDir(), "meter")
	var keeper sync.WaitGroup
	t.Cleanup(keeper.Wait)
	keeper.Go(func() { m.Keep(t.Context(), path, func(err error) { t.Error(err) }) })
	downloader(t, m, Packages)(Packages)
	require.Eventually(t, func() bool {
		next := New(nil, outside)
		return next.Load(path) == nil && next.Read().Epoch == m.Read().Epoch && Counts(next.Read().Bytes).Total() > size-2*leastStep
	}, testwait.Patience, 10*time.Millisecond)
}

func TestFailedSaveIsRepeatedAtShutdown(t *testing.T) {
	m, dir := New(nil, outside), filepath.Join(t.TempDir(), "missing")
	path := filepath.Join(dir, File)
	m.Got(size)
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	m.Keep(ctx, path, func(error) {
		require.NoError(t, os.Mkdir(dir, 0o700))
		stop()
	})
	next := New(nil, outside)
	require.NoError(t, next.Load(path))
	require.EqualValues(t, size, next.Read().Files)
}

func TestFormat(t *testing.T) {
	for bytes, want := range map[int64]string{0: "0 B", 999: "999 B", 999_600: "1 MB", 21_666_666: "21.7 MB", 2e9: "2 GB"} {
		require.Equal(t, want, Format(bytes))
	}
}
