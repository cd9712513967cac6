package swarms

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"net/http"
	"sync"

	"redflag/api"
	"redflag/node/web"
)

// gzipped is the media type of a compressed answer.
const gzipped = "application/gzip"

// manyPeers is the number of peers from which an answer is worth compressing.
const manyPeers = 3

var compressors = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

// compressed returns the answer to an announce, with gzip if the agent asks for that because its link is slow.
func compressed(r *http.Request, resp api.AnnounceResponse) (any, error) {
	if r.Header.Get("Accept") != gzipped || len(resp.Peers) < manyPeers {
		return resp, nil
	}
	w := compressors.Get().(*gzip.Writer) //nolint:forcetypeassert // New makes no other
	defer compressors.Put(w)
	var body bytes.Buffer
	w.Reset(&body)
	err := errors.Join(json.NewEncoder(w).Encode(resp), w.Close())
	return web.Raw{ContentType: gzipped, Body: body.Bytes()}, err
}
