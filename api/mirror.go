package api

import "time"

// MirrorNode describes the mirror of one node. The counts start when the node starts.
type MirrorNode struct {
	Node   string `json:"node"`
	Region string `json:"region"`
	// Bytes is the size of the contents on the disk, with those that are being fetched.
	Contents int   `json:"contents"`
	Bytes    int64 `json:"bytes"`
	Quota    int64 `json:"quota"`   // how many bytes the mirror may keep
	Evicted  int64 `json:"evicted"` // contents
	// Requests counts requests of agents and nodes, and Hits those for content that was
	// already here.
	Requests int64 `json:"requests"`
	Hits     int64 `json:"hits"`
	// Bytes that this node received, by sender.
	FromOrigins int64 `json:"from_origins"`
	FromRegions int64 `json:"from_regions"` // nodes of other regions
	FromNodes   int64 `json:"from_nodes"`   // nodes of the same region
	// Agents is what the agents of this node report.
	Agents MirrorUsage `json:"agents"`
	// Largest lists the largest contents, in descending order.
	Largest []MirrorContent `json:"largest"`
}

// WAN returns the bytes that came into the region by this node.
func (n *MirrorNode) WAN() int64 { return n.FromOrigins + n.FromRegions }

// MirrorUsage counts the contents that agents have given to package managers.
type MirrorUsage struct {
	Contents int64 `json:"contents"` // the number of contents
	// Bytes that agents received, by sender.
	FromPeers int64 `json:"from_peers"`
	FromNodes int64 `json:"from_nodes"` // bytes that agents received from nodes
	// Refused counts the files that package managers had to fetch themselves.
	Refused int64 `json:"refused"`
	// Rebuilt counts the files that agents have rebuilt from deltas, and Saved the bytes by which
	// the deltas were shorter.
	Rebuilt int64   `json:"rebuilt,omitempty"`
	Saved   int64   `json:"saved,omitempty"`
	NoDelta NoDelta `json:"no_delta,omitzero"`
}

// Add adds other to u.
func (u *MirrorUsage) Add(other MirrorUsage) {
	u.Contents += other.Contents
	u.FromPeers += other.FromPeers
	u.FromNodes += other.FromNodes
	u.Refused += other.Refused
	u.Rebuilt += other.Rebuilt
	u.Saved += other.Saved
	u.NoDelta.add(other.NoDelta, 1)
}

// MirrorContent is content in a mirror.
type MirrorContent struct {
	SHA256  string    `json:"sha256"`
	Name    string    `json:"name,omitempty"` // last element of its URL, if known
	Bytes   int64     `json:"bytes"`          // the size in bytes
	LastUse time.Time `json:"last_use"`       // when it was last used
}

// OriginUse is a host from which machines install packages or pull images.
type OriginUse struct {
	Host string `json:"host"` // an entry of the setting mirror.origins
	// Agents is the number of machines whose last scan has found the host in their
	// package sources.
	Agents int `json:"agents"`
	// Regions are those of these machines.
	Regions []string `json:"regions"`
	// Allowed says whether the nodes of all these regions may fetch from the host.
	Allowed bool `json:"allowed"`
}

// MirrorFetchRequest makes a region fetch a file before machines need it. The caller
// repeats it until the answer is ready.
type MirrorFetchRequest struct {
	URL string `json:"url"` // the address of the file at its origin
	// Region is where the file is needed; empty for the region of the node that is asked.
	Region string `json:"region,omitempty"`
}

// MirrorFetch is the state of a file that an operator fetches.
type MirrorFetch struct {
	Ready  bool   `json:"ready"` // whether the mirror has the file
	Node   string `json:"node"`  // that fetches it
	SHA256 string `json:"sha256,omitempty"`
	Size   int64  `json:"size,omitempty"`     // bytes, once known
	Done   int64  `json:"received,omitempty"` // bytes
}

// MirrorCheck is the state of a verification of one node's contents.
type MirrorCheck struct {
	Node     string `json:"node"`
	Running  bool   `json:"running"`  // whether the verification is under way
	Checked  int    `json:"checked"`  // contents
	Contents int    `json:"contents"` // the number of contents to verify
	// Damaged lists the SHA-256 of contents that were wrong. They were removed, and are
	// fetched again when a machine needs them.
	Damaged []string  `json:"damaged"`
	Started time.Time `json:"started"` // when the verification began
}
