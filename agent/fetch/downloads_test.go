package fetch

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/net/meter"
)

// A neighbour may ask for a private layer as if it were public. That fetch must not get the login of a command.
func TestACommandJoinsOnlyAFetchOfTheSameOrigin(t *testing.T) {
	private := api.Content{SHA256: "a1", Size: 9, Origins: []string{"https://registry.example.org/v2/shop/blobs/sha256:a1"}}
	for _, first := range []api.Content{{SHA256: "a1", Size: 9}, private} {
		var ds downloads
		neighbour := &download{}
		end := ds.register(neighbour, first, nil)
		ds.joinAsCommand(commandDownload(meter.Images, File{Origin: &Origin{Content: private, Private: true}}), private)
		require.Equal(t, len(first.Origins) > 0, neighbour.origin.Load() != nil)
		end()
	}
}
