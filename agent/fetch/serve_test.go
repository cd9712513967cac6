package fetch

import (
	"fmt"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/p2p/contentstore"
)

// The package manager's helper may be the machine's first binary. Up to 1.0.0, that knows a refusal only by these words,
// and without them would download the file from its origin, past the data cap.
func TestRefusalsKeepTheWordsThatAFirstBinaryKnows(t *testing.T) {
	for words, refusal := range map[string]error{
		"held back by RedFlag: why":              contentstore.ErrHeld,
		"no room for content in the mirror: why": contentstore.ErrNoRoom,
	} {
		answer := httptest.NewRecorder()
		writeJSON(answer, nil, fmt.Errorf("%w: why", refusal))
		require.Contains(t, answer.Body.String(), words)
	}
}
