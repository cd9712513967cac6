package loopback

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/internal/base/backoff"
	"redflag/internal/testing/memnet"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/testwait"
)

func TestListenerFollowsItsFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "programs", "address")
	l := &Listener{File: file, Logger: hclog.NewNullLogger(), Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "served")
	})}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- l.Run(ctx) }()

	free, err := (&net.ListenConfig{}).Listen(ctx, "tcp", testport.Addr(t))
	require.NoError(t, err)
	addr := free.Addr().String()
	require.NoError(t, Enable(file, addr)) // while the port is in use
	require.NoError(t, free.Close())
	served := func() bool {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr, nil)
		require.NoError(t, err)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		b, _ := io.ReadAll(resp.Body)
		return string(b) == "served"
	}
	require.Eventually(t, served, testwait.Patience, 50*time.Millisecond)
	require.NoError(t, Disable(file))
	require.NoError(t, Disable(file))
	require.Eventually(t, func() bool { return !served() }, testwait.Patience, 50*time.Millisecond)
	cancel()
	require.NoError(t, <-ended)
}

func TestOnlyLoopbackAddressesAreAccepted(t *testing.T) {
	for _, addr := range []string{"", "0.0.0.0:80", ":80", "192.0.2.1:80", "127.0.0.1:0", "localhost:80", "[::]:80"} {
		require.Error(t, Enable(filepath.Join(t.TempDir(), "f"), addr), addr)
	}
	require.NoError(t, Enable(filepath.Join(t.TempDir(), "f"), "[::1]:80"))
}

// logged passes on the lines of a log.
type logged chan string

func (l logged) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestListenerNoticesAFileThatNobodyReports(t *testing.T) {
	for name, c := range map[string]struct {
		dir   string
		awake *backoff.Signal
	}{
		"after a poll":              {"programs", new(backoff.Signal)},
		"without room for a socket": {strings.Repeat("d", 120), nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				file, lines := filepath.Join(t.TempDir(), c.dir, "address"), make(logged, 1)
				l := &Listener{File: file, Awake: c.awake, Logger: hclog.New(&hclog.LoggerOptions{Output: lines})}
				if c.awake != nil {
					l.Sockets = new(memnet.Net).Host("127.0.0.2")
				}
				go func() { _ = l.Run(t.Context()) }()
				time.Sleep(time.Minute)
				require.NoError(t, os.WriteFile(file, []byte("no address"), 0o600))
				c.awake.Notify()
				time.Sleep(2 * retry)
				require.Len(t, lines, 1)
				require.Contains(t, <-lines, "not a loopback address")
			})
		})
	}
}
