package contentstore

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/p2p"
)

func TestCallerLearnsWhyEarlyContentWasLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := NewFetches(FetchesConfig{
			Store: open(t, t.TempDir(), 1<<20, func(string) bool { return false }), Early: func() bool { return true }, Logger: hclog.NewNullLogger(),
			Fetch: func(_ context.Context, _ api.Content, p *Progress) (string, error) {
				p.Settle(nil)
				time.Sleep(time.Minute)
				return "", errors.Join(p2p.ErrDisk, api.Errorf(api.CodeNotFound, "the origin has replaced it"))
			},
		})
		defer f.Close()
		c := api.Content{SHA256: strings.Repeat("a", 64), Size: 1}
		state, err := f.Obtain(t.Context(), c, time.Second)
		require.NoError(t, err, "the fetch may still try another source")
		require.False(t, state.Ready)
		_, err = f.Obtain(t.Context(), c, time.Hour)
		require.ErrorIs(t, err, p2p.ErrDisk)
		require.Equal(t, api.CodeUnavailable, api.CodeOf(err))
	})
}

func TestOnlyUnwantedFetchesStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := NewFetches(FetchesConfig{
			Store: open(t, t.TempDir(), 1<<20, func(string) bool { return false }), Logger: hclog.NewNullLogger(),
			Fetch: func(ctx context.Context, _ api.Content, _ *Progress) (string, error) {
				<-ctx.Done()
				return "", ctx.Err()
			},
		})
		defer f.Close()
		wanted, left := api.Content{SHA256: strings.Repeat("a", 64), Size: 1}, api.Content{SHA256: strings.Repeat("b", 64), Size: 1}
		go func() { _, _ = f.Obtain(t.Context(), wanted, time.Hour) }()
		_, err := f.Obtain(t.Context(), left, time.Second)
		require.NoError(t, err)
		require.True(t, f.Runs(left.SHA256), "a fetch outlives its caller")
		f.StopUnwanted()
		synctest.Wait()
		require.Equal(t, []bool{true, false}, []bool{f.Runs(wanted.SHA256), f.Runs(left.SHA256)})
	})
}

func TestDeclinedFetchDoesNotAnswerTheNextCaller(t *testing.T) {
	log := hclog.NewNullLogger()
	store, err := Open(Config{Dir: t.TempDir(), Logger: log})
	require.NoError(t, err)
	var runs atomic.Int64
	f := NewFetches(FetchesConfig{Store: store, Logger: log, Fetch: func(context.Context, api.Content, *Progress) (string, error) {
		runs.Add(1)
		return "", ErrDeclined
	}})
	defer f.Close()
	const requests = 20_000
	for range requests {
		_, err := f.Obtain(t.Context(), api.Content{SHA256: "index", Size: 1}, time.Minute)
		require.ErrorIs(t, err, ErrDeclined)
	}
	require.EqualValues(t, requests, runs.Load())
}
