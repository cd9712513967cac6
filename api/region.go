package api

import "time"

// The settings of the region coordinators. A region's coordinator is the one node
// that fetches payloads from other regions for it.
const (
	SettingCoordinator      SettingKey = "region.coordinator"
	SettingCoordinatorLease SettingKey = "region.coordinator_lease"
)

var regionSpecs = []SettingSpec{
	{Key: SettingCoordinator, Type: SettingText, Default: PoolNearest, Scope: ScopeRegion, Unit: "nearest, least_loaded or pinned:NODE", Check: checkPoolPolicy, Description: "which live node fetches payloads from other regions for this one; nodes of the region are preferred, and the nearest node replaces a pinned one that is silent"},
	{Key: SettingCoordinatorLease, Type: SettingDuration, Default: "15s", Min: "2s", Max: "1h", Scope: ScopeRegion, Description: "how long a coordinator may be silent before another node replaces it"},
}

// Coordinator is the node that holds a region's lease.
type Coordinator struct {
	Region string    `json:"region" cbor:"1,keyasint"`
	Node   string    `json:"node" cbor:"2,keyasint"`
	Since  time.Time `json:"since" cbor:"3,keyasint"` // when the node got the lease
	Until  time.Time `json:"until" cbor:"4,keyasint"` // unless renewed
	// Changes counts the region's coordinators so far, including the first.
	Changes uint64 `json:"changes" cbor:"5,keyasint"`
}

// Region is a group of machines that are near each other.
type Region struct {
	Name   string `json:"name"`
	Nodes  int    `json:"nodes"` // the number of its nodes
	Alive  int    `json:"alive"` // nodes that respond to gossip
	Agents int    `json:"agents"`
	// Policy is the setting region.coordinator for this region. Lease is how long a
	// silent coordinator keeps its role.
	Policy string   `json:"policy"`
	Lease  Duration `json:"lease"`
	// Coordinator holds the region's lease; nil if no node does.
	Coordinator *Coordinator `json:"coordinator,omitempty"`
	// StandIn reports whether the coordinator belongs to another region, because
	// this one has no live node.
	StandIn bool `json:"stand_in,omitempty"`
	// Acting is the node that fetches for the region now: the coordinator or, if no
	// lease is valid, the live node of the region with the lowest id. It is empty
	// if there is neither.
	Acting string `json:"acting,omitempty"`
}
