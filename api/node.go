package api

import "time"

// Node is a regional server of the cluster.
type Node struct {
	ID         string    `json:"id" cbor:"1,keyasint"`
	Region     string    `json:"region" cbor:"2,keyasint"`
	MeshAddr   string    `json:"mesh_addr" cbor:"3,keyasint"` // the host:port of its mesh port
	EnrolledAt time.Time `json:"enrolled_at" cbor:"4,keyasint"`
	KeyID      string    `json:"key_id" cbor:"5,keyasint"` // identifies the key of its certificate
	// NonVoter nodes replicate the state and answer polls but do not vote. They are
	// for regions far from the voters.
	NonVoter bool `json:"non_voter,omitempty" cbor:"6,keyasint,omitempty"`
	// Machine is that of an Agent on the same machine, or empty if it is not known.
	Machine string `json:"machine,omitempty" cbor:"7,keyasint,omitempty"`
	// Confirmed is the version of the newest CA bundle that the node has, and
	// Issuer the key id of the authority that issued its certificate.
	Confirmed uint64 `json:"-" cbor:"40,keyasint,omitempty"`
	Issuer    string `json:"-" cbor:"41,keyasint,omitempty"`

	// The fields below are soft state, from gossip and Raft.
	Alive   bool   `json:"alive" cbor:"-"`
	Leader  bool   `json:"leader" cbor:"-"`            // whether it leads the cluster
	Voter   bool   `json:"voter" cbor:"-"`             // whether it votes
	Version string `json:"version,omitempty" cbor:"-"` // its version of RedFlag
	// API is the URL of the node's API for operators. It is empty if only the node's own host
	// can reach it, or if the API has another certificate than the cluster's.
	API string `json:"api,omitempty" cbor:"-"`
	// Load is the used share of the node's poll budget, in percent. RTT is the
	// estimated round trip from the node that answers.
	Load int      `json:"load" cbor:"-"`
	RTT  Duration `json:"rtt,omitempty" cbor:"-"`
}

// NodeAddr tells an agent how to reach a node. Lists of them are sorted, best
// first.
type NodeAddr struct {
	ID     string `json:"id"`
	Region string `json:"region"`
	Addr   string `json:"addr"` // host:port of the mesh listener
	// Load is the used share of the node's poll budget, in percent. RTT is the
	// round trip from the node that made the list, 0 if unknown.
	Load int      `json:"load,omitempty"`
	RTT  Duration `json:"rtt,omitempty"`
	// OnDemand is as in Health. Only machines that poll the node should fetch through it.
	OnDemand bool `json:"on_demand,omitempty"`
}

// Health is a node's full report on itself.
type Health struct {
	Status Status  `json:"status"`
	Checks []Check `json:"checks"`
	// Serving reports whether load balancers should send requests to this node. A
	// problem that the other nodes have too does not clear it.
	Serving bool `json:"serving"`

	Node         string    `json:"node"`
	Region       string    `json:"region"`
	ClusterID    string    `json:"cluster_id"`
	Version      string    `json:"version"`       // the node's version of RedFlag
	StartedAt    time.Time `json:"started_at"`    // when the node started
	RaftState    string    `json:"raft_state"`    // the node's role in Raft
	Term         uint64    `json:"term"`          // the current Raft term
	Leader       string    `json:"leader"`        // the leader that the node knows
	CommitIndex  uint64    `json:"commit_index"`  // the last log entry known to be committed
	AppliedIndex uint64    `json:"applied_index"` // the last log entry that the node has applied
	Voters       int       `json:"voters"`        // the number of nodes that vote
	Peers        []Node    `json:"peers"`
	DiskFree     int64     `json:"disk_free"`  // free bytes on the disk of the data directory
	DiskTotal    int64     `json:"disk_total"` // the size of that disk in bytes
	// Seeding lists the info hashes of the payloads that this node has completely.
	Seeding []string `json:"seeding,omitempty"`
	// OnDemand says that the node fetches a payload only when a machine asks: it has no vote, and is inside a site
	// or has no machines yet.
	OnDemand bool `json:"on_demand,omitempty"`
	// WANBytes counts the payload bytes fetched from nodes of other regions, by
	// info hash.
	WANBytes map[string]int64 `json:"wan_bytes,omitempty"`
	// Expiries lists what an operator must renew, soonest first: the CA and the
	// offline-signed metadata. What is renewed automatically is listed only when
	// that is overdue.
	Expiries []Expiry `json:"expiries,omitempty"`
}

// Answered reports whether the node has sent this report. Otherwise another node says that it
// cannot reach it.
func (h *Health) Answered() bool { return !h.StartedAt.IsZero() }

// Expiry is the end of validity of a signature or a certificate.
type Expiry struct {
	What string    `json:"what"` // the signature or certificate
	At   time.Time `json:"at"`   // when it expires
}

// PublicHealth is the health report for unauthenticated callers, such as load
// balancers.
type PublicHealth struct {
	Status  Status `json:"status"`
	Version string `json:"version"` // the node's version of RedFlag
}

// Status is the result of a health check.
type Status string

// The results of a health check, best first.
const (
	StatusOK       Status = "ok"
	StatusWarn     Status = "warn"
	StatusCritical Status = "critical"
)

// Worse returns the worse of two results.
func (s Status) Worse(o Status) Status {
	if s == StatusCritical || o == StatusCritical {
		return StatusCritical
	}
	if s == StatusWarn || o == StatusWarn {
		return StatusWarn
	}
	return StatusOK
}

// Check is the result of one health check. Advice says what to do; it is empty if
// the status is ok.
type Check struct {
	Name   string `json:"name"`
	Status Status `json:"status"`
	Detail string `json:"detail"` // what the check has found
	Advice string `json:"advice,omitempty"`
	// Reason is set for the few results on which a program acts.
	Reason Reason `json:"reason,omitempty"`
	// Since is when the check changed to this status, by the node's clock.
	Since time.Time `json:"since,omitzero"`
}

// NodeProbe is what nodes exchange to compare their versions, clocks and
// configuration.
type NodeProbe struct {
	Node            string    `json:"node"`
	Now             time.Time `json:"now"`
	Version         string    `json:"version"`
	SettingsVersion uint64    `json:"settings_version"`
	AppliedIndex    uint64    `json:"applied_index"`
	// RaftTimeout is the value that the node was started with.
	RaftTimeout Duration `json:"raft_timeout"`
	// WantedTimeout is the value that the cluster's settings require; zero for
	// none.
	WantedTimeout Duration `json:"wanted_timeout"`
	// Unreached lists the nodes that this node cannot connect to.
	Unreached []string `json:"unreached,omitempty"`
}
