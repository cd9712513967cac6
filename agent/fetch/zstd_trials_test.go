package fetch

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/deltas/rebuild"
	"redflag/p2p/contentstore"
)

func TestZstdIsProvenForEachSource(t *testing.T) {
	var trials zstdTrials
	of := func(address string) *zstdTrial { return trials.of(api.Content{Origins: []string{address}}) }
	ssl := of("http://mirror.example/ubuntu/pool/main/o/openssl/libssl3t64_3.0.13-0ubuntu3.6_amd64.deb")
	require.NoError(t, ssl.allows(largestTrial))
	require.ErrorIs(t, ssl.allows(largestTrial+1), rebuild.ErrOtherBytes)

	ssl.record(context.Canceled)
	require.False(t, ssl.isProven())
	ssl.record(nil)
	require.NoError(t, of("http://mirror.example/ubuntu/pool/main/c/curl/curl_8.5.0-2ubuntu10.6_amd64.deb").allows(50<<20))
	require.Error(t, of("http://mirror.example/vendor/pool/main/t/till/till_2_amd64.deb").allows(50<<20))

	for range maxFailedTrials {
		require.NoError(t, ssl.allows(1))
		ssl.record(contentstore.ErrCorrupt)
	}
	require.ErrorIs(t, ssl.allows(1), rebuild.ErrOtherBytes)
}

func TestDeltasWaitForTheTrial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trial := new(zstdTrials).of(api.Content{})
		isTrial, done, err := trial.begin(t.Context(), 1)
		require.NoError(t, err)
		require.True(t, isTrial)

		followers := make(chan bool, 2)
		for range cap(followers) {
			go func() {
				isTrial, _, _ := trial.begin(t.Context(), 1)
				followers <- isTrial
			}()
		}
		synctest.Wait()
		require.Empty(t, followers)

		trial.record(nil)
		done()
		require.False(t, <-followers)
		require.False(t, <-followers, "the deltas of a proven source do not wait for each other")
	})
}
