package apt

import (
	"net/url"
	"strconv"

	"redflag/agent/fetch/local"
)

// fetched returns the download whose end a message of apt's own transport reports, and false for any other message.
func (m Message) fetched() (local.Fetched, bool) {
	if m.Code != codeDone || m.Get("IMS-Hit") == "true" {
		return local.Fetched{}, false
	}
	address, err := url.Parse(m.Get("URI"))
	if err != nil {
		return local.Fetched{}, false
	}
	// The size includes what earlier tries have fetched, which no message has reported.
	size, err := strconv.ParseInt(m.Get("Size"), 10, 64)
	return local.Fetched{Host: address.Hostname(), Bytes: size}, err == nil && size > 0
}
