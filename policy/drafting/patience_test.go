package drafting

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPatienceEnds(t *testing.T) {
	start := time.Now()
	minutes := func(left func(minute int) int) (minute int) {
		for p := (patience{started: start}); minute < 100 && !p.over(start.Add(time.Duration(minute)*time.Minute), left(minute)); {
			minute++
		}
		return minute
	}
	require.Equal(t, 3, minutes(func(minute int) int { return 5 + minute%2 }))
	require.Equal(t, 16, minutes(func(minute int) int { return 1000 - minute }))
}
