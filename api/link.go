package api

import "time"

// Link is what a poll says about the link of the machine's site.
type Link struct {
	// Router names the machine's default gateway, in the same way on all machines behind it. It is empty if unknown.
	Router string `json:"router,omitempty"`
	// FreeRouters are the routers whose links are not metered, of a machine that also has a link that is.
	FreeRouters []string `json:"free_routers,omitempty"`
	// Oversize is the size of the largest recent layer that was too large for the machine's mirror.
	Oversize int64 `json:"oversize,omitempty"`
	// File is the largest file that the machine has got since its last poll, if any.
	File LinkFile `json:"file,omitzero"`
	// Unreachable has the IDs of some agents of the site that accept no connection from this machine.
	Unreachable []string `json:"unreachable,omitempty"`
	// Deltas names the form in which the machine wants the deltas of packages, so that nodes can make and price them
	// ahead.
	Deltas string `json:"deltas,omitempty"`
	// Addrs are the machine's own IP addresses.
	Addrs []string `json:"addrs,omitempty"`
	// Downloads need or use the allowance of the site.
	Downloads []LinkDownload `json:"downloads,omitempty"`
	Meter     LinkMeter      `json:"meter"`
}

// LinkMeter counts what a machine has sent over its link. The counts only grow, so that a reading
// may be lost or repeated.
type LinkMeter struct {
	// Epoch is a random number other than 0, and changes when the counts begin at zero again.
	Epoch uint32 `json:"epoch"`
	// Bytes has a count down and a count up for each field of Traffic, in that order.
	Bytes [5][2]int64 `json:"bytes"`
	// Files is the size of the files that the machine has got, in whichever way.
	Files int64 `json:"files"`
	// NoDelta counts those of the files that have come whole, by reason.
	NoDelta NoDelta `json:"no_delta,omitzero"`
	// Rate is how fast downloads have reached the site, in bits per second; 0 if unknown.
	Rate int64 `json:"rate"`
}

// LinkFile is a file that a machine has got, and that its site should pay for once.
type LinkFile struct {
	// Key is the same on all machines that have got the file.
	Key  string `json:"key"`
	Size int64  `json:"size"`
	// Crossed is how many of its bytes this machine has fetched over the link.
	Crossed int64 `json:"crossed,omitempty"`
}

// LinkDownload is a download over a link with an allowance.
type LinkDownload struct {
	// Key is the same on all machines that fetch the same thing. Their site pays for it once.
	Key string `json:"key"`
	// Bytes is the size of what is still missing.
	Bytes int64 `json:"bytes"`
	// Begun says that the download runs. Otherwise it waits for Allowance.Granted.
	Begun bool `json:"begun,omitempty"`
	// Prefetch says that it must leave room for other downloads.
	Prefetch bool `json:"prefetch,omitempty"`
}

// Allowance is what a node tells the machines of a site with SettingSiteMonthlyLimit.
type Allowance struct {
	Site  string    `json:"site"`
	Limit int64     `json:"limit"` // bytes
	Until time.Time `json:"until"` // the end of the period
	// Left is how many bytes the site's downloads may still use, running ones included. Share is how many this
	// machine may use for new ones while it hears from no node.
	Left  int64 `json:"left"`
	Share int64 `json:"share"`
	// Low says that logs and prefetches must wait.
	Low bool `json:"low,omitempty"`
	// NodeInside says that a node is in the site, and may have files that cost the link nothing.
	NodeInside bool `json:"node_inside,omitempty"`
	// Granted has the keys of the downloads that may begin.
	Granted []string `json:"granted,omitempty"`
	// Undecided says that the node cannot tell yet whether the other downloads fit.
	Undecided bool `json:"undecided,omitempty"`
	// Standby says that the allowance applies only while no node answers: this one is a voter inside the site, and
	// fetches everything anyway. For a machine behind one of its Link.FreeRouters, it applies when the machine leaves.
	Standby bool `json:"standby,omitempty"`
}
