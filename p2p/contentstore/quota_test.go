package contentstore

import (
	"strings"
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

func TestContentsThatNothingKeepsGiveWay(t *testing.T) {
	const disk = 200
	var s *Store
	var kept string
	spare := int64(0)
	s, err := Open(Config{
		Dir: t.TempDir(), Quota: func() int64 { return 1 << 20 }, Logger: hclog.NewNullLogger(),
		Free:   func() int64 { used, _ := s.Used(); return disk - used },
		Spare:  func() int64 { return spare },
		Pinned: func(sum string) bool { return sum == kept },
	})
	require.NoError(t, err)
	add := func(letter string, unused time.Duration) string {
		sum := small(t, s, strings.Repeat(letter, 40))
		age(s, sum, unused)
		return sum
	}
	left := func() (sums []string) {
		for _, item := range s.Items() {
			sums = append(sums, item.SHA256)
		}
		return sums
	}
	kept = add("k", 100*time.Hour)
	old, recent, newest := add("o", 50*time.Hour), add("r", 2*time.Hour), add("n", time.Hour)

	s.GiveWay(disk)
	require.ElementsMatch(t, []string{kept, old, recent, newest}, left(), "nothing goes in vain")
	spare = disk
	s.trim()
	require.ElementsMatch(t, []string{kept, recent, newest}, left(), "only old contents go for a reserve")
	s.GiveWay(100)
	require.ElementsMatch(t, []string{kept, newest}, left())
}
