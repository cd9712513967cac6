package compliance

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestPastBeginsAtTheHandover(t *testing.T) {
	gaps := []gap{{Since: 3 * day, Until: 4 * day}, {Since: 3 * day}}
	all := []machine{
		{Agent: &api.Agent{EnrolledAt: utc(day), RevokedAt: utc(2 * day)}},
		{Agent: &api.Agent{EnrolledAt: utc(2 * day)}, gaps: gaps},
	}
	require.Equal(t, all, ownedSince(all, time.Time{}))

	own := ownedSince(all, utc(20*day))
	require.Len(t, own, 1)
	require.Equal(t, gaps[1:], own[0].gaps)
	before, _, _ := own[0].at(19*day, 7)
	require.Equal(t, absent, before)
	after, _, _ := own[0].at(20*day, 7)
	require.Equal(t, overdue, after)
	require.Equal(t, utc(2*day), all[1].EnrolledAt, "other readers share the agent")
}
