package packages

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/packages/lists"
)

func TestFailedRefreshIsRepeated(t *testing.T) {
	t.Parallel()
	checked := func(days int) lists.Source { return lists.Source{Checked: time.Now().AddDate(0, 0, -days)} }
	for name, tc := range map[string]struct {
		own  []lists.Source
		want bool
	}{
		"it has worked":            {[]lists.Source{checked(1), checked(1)}, false},
		"the first one has failed": {[]lists.Source{{}, {}}, true},
		"the link is still down":   {[]lists.Source{checked(20), checked(20)}, true},
		"one source was down":      {[]lists.Source{checked(1), checked(7)}, true},
		"one source stays dead":    {[]lists.Source{checked(1), checked(9)}, false},
		"one has never answered":   {[]lists.Source{checked(1), {}}, false},
	} {
		require.Equal(t, tc.want, worthRepeating(tc.own, 6*24*time.Hour), name)
	}
}
