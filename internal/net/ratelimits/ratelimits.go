// Package ratelimits says which rate limits apply to a connection.
//
// It must never put the rate limits of a site on a connection that stays inside the site.
package ratelimits

import (
	"net"

	"redflag/api"
	"redflag/ratelimit"
)

// RateLimits are the caps of one process. A nil bucket is unlimited.
type RateLimits struct {
	// Download and Upload are its own.
	Download, Upload *ratelimit.Bucket
	// LinkDownload and LinkUpload are its share of the caps of its site.
	LinkDownload, LinkUpload *ratelimit.Bucket
	// Crosses reports whether a connection uses the link of the site. If it is nil, all do.
	Crosses func(net.Conn) bool
}

// New returns Caps whose buckets are unlimited so far.
func New(crosses func(net.Conn) bool) RateLimits {
	bucket := func() *ratelimit.Bucket { return ratelimit.NewBucket(api.Unlimited) }
	return RateLimits{bucket(), bucket(), bucket(), bucket(), crosses}
}

// Limit applies the caps to a connection.
func (c RateLimits) Limit(wire *ratelimit.Conn) {
	if c.Crosses != nil && !c.Crosses(wire) {
		c.LinkDownload, c.LinkUpload = nil, nil
	}
	wire.Limit(chain(c.LinkDownload, c.Download), chain(c.LinkUpload, c.Upload))
}

// DownloadRate returns the cap of a download over the link.
func (c RateLimits) DownloadRate() (lowest api.Rate) {
	for _, b := range chain(c.LinkDownload, c.Download) {
		lowest = lowest.Lower(b.Rate())
	}
	return lowest
}

// block is the number of bytes from which traffic is more than the upkeep of connections.
const block = 16 << 10

// Blocks returns a count that grows while downloads cross the link.
func (c RateLimits) Blocks() int64 { return c.LinkDownload.Passed() / block }

// Busy returns a function that reports whether Blocks has grown since its last call. On a thin link that is the only sign of
// progress of a download that shares it with others.
func (c RateLimits) Busy() func() bool {
	last := c.Blocks()
	return func() bool {
		before := last
		last = c.Blocks()
		return last != before
	}
}

func chain(all ...*ratelimit.Bucket) (set []*ratelimit.Bucket) {
	for _, b := range all {
		if b != nil {
			set = append(set, b)
		}
	}
	return set
}
