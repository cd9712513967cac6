package events

import (
	"encoding/xml"
	"fmt"
	"net/http"
	"time"

	"redflag/api"
	"redflag/node/web"
)

const mediaAtom = "application/atom+xml"

// atomFeed is an Atom feed (RFC 4287). Its texts have the default type, so readers do not render markup.
type atomFeed struct {
	XMLName xml.Name    `xml:"http://www.w3.org/2005/Atom feed"`
	ID      string      `xml:"id"`
	Title   string      `xml:"title"`
	Author  string      `xml:"author>name"`
	Updated time.Time   `xml:"updated"`
	Entries []atomEntry `xml:"entry"`
}

type atomEntry struct {
	ID         string         `xml:"id"`
	Title      string         `xml:"title"`
	Updated    time.Time      `xml:"updated"`
	Categories []atomCategory `xml:"category"`
	Content    string         `xml:"content"`
}

type atomCategory struct {
	Term string `xml:"term,attr"`
}

// Feed returns the newest events as an Atom feed. An event that is resolved or affects more agents
// becomes a new entry, because most readers do not show an updated entry again.
func (ev *Events) Feed(r *http.Request) (any, error) {
	list, err := ev.list(r)
	if err != nil {
		return nil, err
	}
	feed := atomFeed{ID: "urn:redflag:" + list.Cluster + ":events", Title: "RedFlag events of " + list.Cluster, Author: "RedFlag", Updated: time.Unix(0, 0).UTC()}
	for i := range list.Items {
		entry := entryOf(feed.ID, &list.Items[i])
		feed.Entries = append(feed.Entries, entry)
		if entry.Updated.After(feed.Updated) {
			feed.Updated = entry.Updated
		}
	}
	b, err := xml.MarshalIndent(feed, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("encode feed: %w", err)
	}
	return web.Raw{ContentType: mediaAtom + "; charset=utf-8", Body: fmt.Appendf(nil, "%s%s\n", xml.Header, b)}, nil
}

func entryOf(feedID string, e *api.FleetEvent) atomEntry {
	entry := atomEntry{
		ID: fmt.Sprintf("%s:%d", feedID, e.Seq), Title: e.Title(), Updated: e.ChangedAt.Truncate(time.Second),
		Categories: []atomCategory{{string(e.Kind)}, {string(e.Severity)}, {string(e.State)}},
		Content:    fmt.Sprintf("Event %d: %s.", e.ID, e.Summary),
	}
	if e.Advice != "" {
		entry.Content += " Next: " + e.Advice
	}
	return entry
}
