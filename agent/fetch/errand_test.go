package fetch

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/meter"
)

// A neighbour may ask for a private layer as if it were public. That fetch must not get the login of a command.
func TestACommandJoinsOnlyAFetchOfTheSameOrigin(t *testing.T) {
	private := api.Content{SHA256: "a1", Size: 9, Origins: []string{"https://registry.example.org/v2/shop/blobs/sha256:a1"}}
	for _, first := range []api.Content{{SHA256: "a1", Size: 9}, private} {
		m := &Mirror{}
		fetch, end := m.beginErrand(t.Context(), first, hint{}, nil)
		m.joinErrand(m.ForCommand(t.Context(), meter.Images, &Origin{Content: private, Private: true}), private)
		require.Equal(t, len(first.Origins) > 0, errandOf(fetch).origin.Load() != nil)
		end()
	}
}
