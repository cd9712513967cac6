package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMemoReadsAgainAfterAChangeOrSomeTime(t *testing.T) {
	var m Memo[int, int]
	reads, now := 0, time.Unix(1_800_000_000, 0)
	get := func(key int, after time.Duration) int {
		now = now.Add(after)
		got, err := m.Get(key, now, func() (int, error) { reads++; return reads, nil })
		require.NoError(t, err)
		return got
	}
	require.Equal(t, 1, get(0, 0))
	require.Equal(t, 1, get(0, memoLife-1))
	require.Equal(t, 2, get(0, 1))
	require.Equal(t, 3, get(1, 0))
	require.Equal(t, 4, get(1, -time.Second), "the clock was set back")
	_, err := m.Get(2, now, func() (int, error) { return 0, errors.ErrUnsupported })
	require.Error(t, err)
	require.Equal(t, 5, get(2, 0), "an error is not kept")
}
