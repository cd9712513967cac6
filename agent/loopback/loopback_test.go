package loopback

import (
	"context"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/internal/testport"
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
	require.Eventually(t, served, 10*time.Second, 50*time.Millisecond)
	require.NoError(t, Disable(file))
	require.NoError(t, Disable(file))
	require.Eventually(t, func() bool { return !served() }, 10*time.Second, 50*time.Millisecond)
	cancel()
	require.NoError(t, <-ended)
}

func TestOnlyLoopbackAddressesAreAccepted(t *testing.T) {
	for _, addr := range []string{"", "0.0.0.0:80", ":80", "192.0.2.1:80", "127.0.0.1:0", "localhost:80", "[::]:80"} {
		require.Error(t, Enable(filepath.Join(t.TempDir(), "f"), addr), addr)
	}
	require.NoError(t, Enable(filepath.Join(t.TempDir(), "f"), "[::1]:80"))
}
