package observed

import (
	"net/http"

	"redflag/node/longpoll"
	"redflag/node/web"
)

const (
	pathChanges = "/v1/mesh/observed/changes"
	pathRecords = "/v1/mesh/observed/records"
	// pageChanges is the number of changes in one response. A response is full once its values reach
	// pageBytes. Both are small enough to cross a slow link before the request times out.
	pageChanges = 500
	pageBytes   = 64 << 10
)

// position is a place in a node's sequence of changes.
type position struct {
	Seq int64 `json:"seq"`
	// Wait holds the response back until there is a later change.
	Wait bool `json:"wait,omitempty"`
}

// changes lists records without their values, because the caller already has most of them from a third node.
type changes struct {
	Records []Record `json:"records,omitempty"`
	Next    int64    `json:"next"`
}

// Routes returns the routes of this package.
func (c *Copier) Routes() []web.Route {
	return []web.Route{
		web.On("POST "+pathChanges, web.Nodes, web.WithBody(c.listChanges)),
		web.On("POST "+pathRecords, web.Nodes, web.WithBody(c.listRecords)),
	}
}

// listChanges returns the changes after a position. The caller has stored all changes up to that position.
func (c *Copier) listChanges(r *http.Request, after position) (any, error) {
	head, changed := c.store.head()
	if after.Seq > head { // the position refers to a file that this node has lost
		after.Seq = 0
	}
	c.noteCopied(after.Seq)
	if after.Seq == head && after.Wait {
		waiting, cancel := longpoll.Hold(r.Context(), r)
		defer cancel()
		select {
		case <-changed:
		case <-waiting.Done():
		}
		head, _ = c.store.head()
	}
	out := changes{Next: head}
	err := c.store.query(r.Context(), func(rec Record) { out.Records = append(out.Records, rec) },
		`SELECT seq, key, at, NULL FROM records WHERE seq > ? AND seq <= ? ORDER BY seq LIMIT ?`, after.Seq, head, pageChanges)
	if len(out.Records) == pageChanges {
		out.Next = out.Records[pageChanges-1].Seq
	}
	return out, err
}

// listRecords returns the records for the first of the requested keys. An expired record is returned empty.
func (c *Copier) listRecords(r *http.Request, keys []string) (any, error) {
	var out []Record
	for size := 0; len(out) < min(len(keys), pageChanges) && size < pageBytes; {
		rec, err := c.store.Get(r.Context(), keys[len(out)])
		if err != nil {
			return nil, err
		}
		out, size = append(out, rec), size+len(rec.Value)
	}
	return out, nil
}
