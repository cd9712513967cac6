package fetch

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/p2p/contentstore"
)

func TestLostLinkReachesOtherProcessesWithItsReason(t *testing.T) {
	f := offlineFetcher(t)
	for _, err := range []error{
		f.reach.nodeClient("node.invalid:7420").Do(t.Context(), http.MethodGet, "/", nil, nil), // the machine has no network
		asNoLink(contentstore.ErrStalled),
	} {
		w := httptest.NewRecorder()
		writeJSON(w, nil, err)
		var sent api.Error
		require.NoError(t, json.Unmarshal(w.Body.Bytes(), &sent))
		require.Equal(t, api.ReasonNoLink, sent.Reason, sent.Message)
	}
}
