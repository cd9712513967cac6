package mirror

import (
	"bytes"
	"fmt"
	"io"
	"net/http"

	"redflag/api"
	"redflag/internal/containers/registry"
	"redflag/node/web"
	"redflag/p2p/contentstore"
)

// Data sends content that this node has to an agent of any region or to another node, within the node's caps. A caller can
// continue from an offset. Large content comes this way only to a distant agent without neighbours, or if the nodes of the
// agent's region cannot deliver it.
func (m *Mirror) Data(r *http.Request) (any, error) {
	item, ok := m.store.Get(r.PathValue("sha256"))
	if !ok || !m.store.Ready(item) {
		return nil, api.Errorf(api.CodeNotFound, "node %s does not serve content %.64q", m.replica.ID, r.PathValue("sha256")).
			WithHint("request it first")
	}
	if err := m.checkGrant(registry.Authorized(r), item.SHA256, r.URL.Query()["origin"]); err != nil { //nolint:contextcheck // derived from the request's context
		return nil, err
	}
	content, err := m.openVerified(item)
	if err != nil {
		return nil, err
	}
	if r.Header.Get(contentstore.HeaderUnrequested) != "" { // after a miss, the caller sends a Request, which is counted there
		m.counters.requests.Add(1)
		m.counters.hits.Add(1)
	}
	web.Limit(r.Context(), m.rateLimits)
	stream := web.Stream{Name: item.SHA256, Modified: m.store.Modified(item.SHA256), Close: content.Close}
	var at int64
	if _, err = fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-\n", &at); err != nil || at <= 0 || at >= item.Size {
		at = 0 // any other range gets the whole file
	} else {
		stream.Part = fmt.Sprintf("bytes %d-%d/%d", at, item.Size-1, item.Size)
	}
	stream.Size = item.Size - at
	stream.Write = func(w io.Writer) error {
		if _, err := content.Seek(at, io.SeekStart); err != nil {
			return err
		}
		_, err := io.Copy(w, content)
		return err
	}
	return stream, nil
}

// openVerified opens content of which no wrong byte is sent. Small content is verified each time.
func (m *Mirror) openVerified(item contentstore.Item) (io.ReadSeekCloser, error) {
	if item.Size > api.SmallContent {
		return m.store.Open(item.SHA256)
	}
	content, err := m.store.Read(item.SHA256)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	b, err := io.ReadAll(content)
	return inMemory{bytes.NewReader(b)}, err
}

type inMemory struct{ *bytes.Reader }

// Close implements io.Closer.
func (inMemory) Close() error { return nil }
