package contentstore

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

func TestRunSleepsOnlyWhileTheStoreIsEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var quota, looks atomic.Int64
		quota.Store(100)
		s, err := Open(Config{
			Dir: t.TempDir(), Quota: func() int64 { looks.Add(1); return quota.Load() }, Free: func() int64 { return 1 << 40 }, Logger: hclog.NewNullLogger(),
		})
		require.NoError(t, err)
		go s.Run(t.Context())
		time.Sleep(time.Minute)
		looks.Store(0)
		time.Sleep(time.Hour)
		require.Zero(t, looks.Load())

		sum := small(t, s, "content")
		time.Sleep(time.Hour)
		quota.Store(1)
		time.Sleep(trimInterval + time.Second)
		_, ok := s.Get(sum)
		require.False(t, ok)
	})
}
