package swarm

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestSpeedFollowsTheLink(t *testing.T) {
	var s speed
	now := reading{at: time.Now()}
	download := func(seconds int, rate api.Rate) api.Rate {
		for range seconds {
			now = reading{now.at.Add(time.Second), now.bytes + int64(rate)/8}
			s.observe(now)
		}
		return s.rate()
	}
	require.Zero(t, download(60, 8000), "polls and announces say nothing")
	require.Equal(t, api.Rate(80e6), download(1, 80e6), "a short download counts at once")
	download(60, 0)
	download(1, 400e3)
	require.Equal(t, api.Rate(80e6), download(60, 0), "a small file does not make the link slow")
	require.Equal(t, api.Rate(1e6), download(6, 1e6), "a long download does")

	download(3, 0)
	require.Equal(t, api.Rate(1e6), download(1, 4e6), "these bytes have waited in the socket")
	require.Equal(t, api.Rate(1e6), download(4, 1e6), "also if the download goes on")
	download(3, 0)
	download(1, 4e6)
	require.Equal(t, api.Rate(1e6), download(60, 0), "or ends with them")
	require.Equal(t, api.Rate(80e6), download(1, 80e6), "a large file shows that the link has changed")
}
