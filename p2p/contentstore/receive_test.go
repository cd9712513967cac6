package contentstore

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestReceiveContinues(t *testing.T) {
	const text = "0123456789"
	c := api.Content{SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(text))), Size: int64(len(text))}
	for name, tc := range map[string]struct {
		first, later string // what the first server sends before its connection breaks, and the file of the next
		ranges       bool
		offsets      []int64
		err          error
	}{
		"from the offset":            {"0123", text, true, []int64{0, 4}, nil},
		"at a server without ranges": {"0123", text, false, []int64{0, 4}, nil},
		"not if that breaks again":   {"0123", "012", false, []int64{0, 4}, ErrNoResume},
		"after a wrong beginning":    {"xxxx", text, true, []int64{0, 4, 0}, nil},
		"not with a wrong file":      {"0123", "012345678x", true, []int64{0, 4, 0}, ErrCorrupt},
	} {
		t.Run(name, func(t *testing.T) {
			plenty := func() int64 { return 1 << 20 }
			s, err := Open(Config{Dir: t.TempDir(), Quota: plenty, Free: plenty, Logger: hclog.NewNullLogger()})
			require.NoError(t, err)
			var offsets []int64
			receive := func(file string) error {
				patience := func() time.Duration { return time.Minute }
				return s.Receive(t.Context(), c, &Progress{all: &Fetches{}}, patience, func(_ context.Context, at int64) (*http.Response, error) {
					offsets = append(offsets, at)
					status := http.StatusPartialContent
					if !tc.ranges {
						status, at = http.StatusOK, 0
					}
					return &http.Response{StatusCode: status, ContentLength: c.Size - at, Body: io.NopCloser(strings.NewReader(file[at:]))}, nil
				})
			}
			require.ErrorIs(t, receive(tc.first), ErrStalled)
			require.ErrorIs(t, receive(tc.later), tc.err)
			require.Equal(t, tc.offsets, offsets)
			_, stored := s.Get(c.SHA256)
			require.Equal(t, tc.err == nil, stored)
		})
	}
}

func TestAPrivateBeginningIsNotContinuedAsPublic(t *testing.T) {
	const text = "secret, and a known end"
	public := api.Content{SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(text))), Size: int64(len(text))}
	private := public
	private.Origins = []string{"https://registry.example/v2/app/blobs/sha256:" + public.SHA256}
	require.True(t, private.Restricted())
	plenty := func() int64 { return 1 << 20 }
	s, err := Open(Config{Dir: t.TempDir(), Quota: plenty, Free: plenty, Logger: hclog.NewNullLogger()})
	require.NoError(t, err)
	receive := func(c api.Content, part string) error {
		patience := func() time.Duration { return time.Minute }
		return s.Receive(t.Context(), c, &Progress{all: &Fetches{}}, patience, func(context.Context, int64) (*http.Response, error) {
			return &http.Response{StatusCode: http.StatusPartialContent, Body: io.NopCloser(strings.NewReader(part))}, nil
		})
	}
	require.ErrorIs(t, receive(private, text[:6]), ErrStalled)
	require.ErrorIs(t, receive(public, text[6:]), ErrStalled)
	require.NoError(t, receive(private, text[6:]))
}
