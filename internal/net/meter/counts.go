package meter

import "redflag/api"

// Purpose is what a connection is used for. It is an index of api.LinkMeter.Bytes, and is stored.
type Purpose uint8

// The purposes, as in api.Traffic.
const (
	Payloads Purpose = iota
	Packages
	Images
	Polls
	Cluster
)

// IsDownload reports whether p stands for files, and not for what keeps the mesh together.
func (p Purpose) IsDownload() bool { return p < Polls }

// OfContent returns the purpose of a file of the mirror.
func OfContent(image bool) Purpose {
	if image {
		return Images
	}
	return Packages
}

// The directions, as seen from inside a site.
const (
	Down = iota
	Up
)

// Counts has bytes by purpose and direction.
type Counts [Cluster + 1][2]int64

// Of returns the bytes for one purpose, in both directions.
func (c Counts) Of(p Purpose) int64 { return c[p][Down] + c[p][Up] }

// Downloads returns the bytes for files, in both directions.
func (c Counts) Downloads() int64 { return c.Of(Payloads) + c.Of(Packages) + c.Of(Images) }

// Total returns all bytes.
func (c Counts) Total() int64 { return c.Downloads() + c.Of(Polls) + c.Of(Cluster) }

// Traffic returns the counts as operators see them.
func (c Counts) Traffic() api.Traffic {
	flow := func(p Purpose) api.Flow { return api.Flow{Down: c[p][Down], Up: c[p][Up]} }
	return api.Traffic{Payloads: flow(Payloads), Packages: flow(Packages), Images: flow(Images), Polls: flow(Polls), Cluster: flow(Cluster)}
}

// Estimate returns the bytes that a download costs a link. Headers and acknowledgements add about 8 %. The size of
// a download of many files includes PerFile for each.
func Estimate(size int64) int64 { return size + size/12 }

// PerFile returns the bytes that a file adds to a download besides its size, if some machines of a site fetch it at the
// same time. One of them requests a small file for all. A large one has a swarm of its own, for which each machine
// connects to the node, announces itself and reports its pieces, and these connections lose packets to each other.
func PerFile(size int64, machines int) int64 {
	const request, member = 5_000, 75_000 // measured at the router of a site with 1 Mbit/s
	switch {
	case size == 0 || machines == 0:
		return 0
	case size <= api.SmallContent:
		return request
	}
	return member * int64(machines)
}

// The largest lengths of the lists in api.Link.
const (
	MaxDownloads   = 256
	MaxAddrs       = 16
	MaxFreeRouters = 16
	MaxUnreachable = 4
)
