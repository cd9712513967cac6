package local

import (
	"context"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/p2p/contentstore"
)

func TestSilentAgentCostsSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		go func() { _, _ = io.Copy(io.Discard, far) }() // it reads, and never answers
		a, began := New(""), time.Now()
		a.client.HTTP.Transport = &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return near, nil }}
		_, err := a.Limit(t.Context())
		require.Error(t, err)
		require.True(t, a.Silent())
		require.Equal(t, firstAnswer, time.Since(began))
	})
}

func TestStoppedAgentIsSilent(t *testing.T) {
	a := New(filepath.Join(t.TempDir(), "socket"))
	_, err := a.Limit(t.Context())
	require.Error(t, err)
	require.True(t, a.Silent())
}

func TestRefusalsGoByTheirCode(t *testing.T) {
	require.True(t, IsHeld(api.Errorf(RefusalCode(contentstore.ErrHeld), "other words")))
	require.False(t, IsHeld(api.Errorf(RefusalCode(contentstore.ErrNoRoom), "%v", contentstore.ErrHeld)))
	require.False(t, IsHeld(api.Errorf(api.CodeUnavailable, "%v", contentstore.ErrHeld)))
	require.False(t, IsHeld(nil))
}
