package notify

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"redflag/api"
)

// Read returns the events that follow the feed position after and have severity least or higher, oldest
// first. An empty state selects all states.
func Read(ctx context.Context, c *api.Client, after uint64, state api.EventState, least api.Severity) (api.EventList, error) {
	q := url.Values{
		"oldest": {"true"}, "limit": {"1000"}, "after": {strconv.FormatUint(after, 10)}, "state": {string(state)}, "severity": {string(least)},
	}
	var all []api.FleetEvent
	for range maxPages {
		var page api.EventList
		if err := c.Do(ctx, http.MethodGet, "/v1/events?"+q.Encode(), nil, &page); err != nil {
			return page, err
		}
		if all = append(all, page.Items...); page.Next == "" {
			page.Items = all
			return page, nil
		}
		q.Set("after", page.Next)
	}
	return api.EventList{}, api.Errorf(api.CodeTooLarge, "the list of events at %s does not end", c.Server())
}

// maxPages is several times the number of pages of events that a cluster keeps.
const maxPages = 100
