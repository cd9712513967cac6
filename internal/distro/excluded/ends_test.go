package excluded

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestAnEntryLastsAsLongAsAnyOfItsExclusions(t *testing.T) {
	march, may := time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC), time.Date(2027, 5, 1, 0, 0, 0, 0, time.UTC)
	until := func(end time.Time, entries ...string) api.Acceptance {
		return api.Acceptance{AcceptRequest: api.AcceptRequest{Packages: entries, Until: end}}
	}
	sent := api.NewAgentSettings(api.Settings{})
	EndsOf([]api.Acceptance{until(march, "a", "b", "c=1:2"), until(time.Time{}, "a", "d"), until(may, "b", "d"), until(march, "b")}).AddTo(&sent)
	require.Equal(t, Ends{"b": may, "c=1:2": march}, EndsIn(sent.Settings()))
}
