package keys

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestRenewalNamesWhatItRevivesOrLeavesOut(t *testing.T) {
	now := time.Now()
	credential := func(id string, days, daysLeft int) api.Operator {
		return api.Operator{ID: id, CreatedAt: now.AddDate(0, 0, daysLeft-days), ExpiresAt: now.AddDate(0, 0, daysLeft)}
	}
	revoked := credential("revoked", 365, 10)
	revoked.RevokedAt = now
	all := []api.Operator{
		credential("timer", 365, 10),
		credential("late", 365, -29),
		credential("former", 365, -31),
		credential("guest", 90, 10),
		revoked,
		{ID: api.Founder, CreatedAt: now},
	}
	var notes strings.Builder
	cmd := newKeysRenew()
	cmd.SetErr(&notes)
	require.Equal(t, all[:2], chooseCredentials(cmd, all, now))
	require.Regexp(t, "of late .* valid again", notes.String())
	require.Regexp(t, "of former .* stays expired", notes.String())
	require.Regexp(t, "of guest .* still ends", notes.String())
	require.NotRegexp(t, "timer|revoked|founder", notes.String())
}
