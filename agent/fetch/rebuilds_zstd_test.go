package fetch

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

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

	ssl.record(contentstore.ErrCorrupt)
	ssl.record(nil)
	require.Error(t, ssl.allows(50<<20), "this zstd agrees with that of the source only in part")

	for range maxFailedTrials + 1 {
		require.NoError(t, ssl.allows(1))
		ssl.record(contentstore.ErrCorrupt)
	}
	require.ErrorIs(t, ssl.allows(1), rebuild.ErrOtherBytes)
}

func TestDeltasWaitForTheTrial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trial := new(zstdTrials).of(api.Content{})
		waited := func() time.Duration {
			began := time.Now()
			_, err := trial.begin(t.Context(), 1)
			require.NoError(t, err)
			return time.Since(began)
		}
		done, err := trial.begin(t.Context(), 1)
		require.NoError(t, err)
		require.Equal(t, trialWait, waited(), "a trial that is stuck does not stop the others")

		time.AfterFunc(time.Second, func() {
			trial.record(nil)
			done()
		})
		require.Equal(t, time.Second, waited())
		require.Zero(t, waited(), "the deltas of a proven source do not wait for each other")
	})
}
