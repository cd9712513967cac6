package api

import "time"

const (
	// MaxSwarms is the largest number of swarms in one poll.
	MaxSwarms = 4
	// MaxSources is the largest number of peers that a SwarmMember names.
	MaxSources = 16
)

// SwarmMember is a machine's report on its part in the swarm of one payload. It
// counts payload bytes since the process opened the payload.
type SwarmMember struct {
	InfoHash string `json:"info_hash"`
	// The node that receives the report sets ID, Region, Node and Seen.
	ID     string    `json:"id,omitempty"`
	Region string    `json:"region,omitempty"`
	Node   bool      `json:"node,omitempty"`
	Seen   time.Time `json:"seen,omitzero"`

	Transfer Transfer `json:"transfer"`
	// FromSite is the part of Transfer.FromPeers that came from the same site.
	FromSite int64 `json:"from_site"`
	// ToSite is the part of Transfer.ToPeers that went to machines of the same site.
	ToSite int64 `json:"to_site,omitempty"`
	// Site is the agent's "site" label or, if it has none, the network that it connects from.
	// The node that receives the report sets this field.
	Site string `json:"site,omitempty"`
	// Neighbours is how many machines of its site an agent is connected to.
	Neighbours int `json:"neighbours,omitempty"`
	// Wasted counts bytes that arrived more than once, Corrupt the bytes of pieces
	// that failed their hash.
	Wasted  int64 `json:"wasted"`
	Corrupt int64 `json:"corrupt"`
	Peers   int   `json:"peers"` // connected
	// Banned lists the machines of its site that an agent did not use, because they had sent corrupt data.
	Banned []string `json:"banned,omitempty"`
	// Sources are the peers that sent most, in descending order.
	Sources []SwarmSource `json:"sources,omitempty"`
	// Took is the time from opening the payload until it was complete, or until
	// now.
	Took     Duration  `json:"took"`
	Download SwarmRate `json:"download"`
	Upload   SwarmRate `json:"upload"`
}

// Complete reports whether the member has the whole payload.
func (m *SwarmMember) Complete() bool {
	return m.Transfer.Total > 0 && m.Transfer.Done == m.Transfer.Total
}

// SwarmSource is a peer that sent a part of a payload.
type SwarmSource struct {
	ID    string `json:"id"`
	Node  bool   `json:"node,omitempty"` // whether the peer is a node
	Bytes int64  `json:"bytes"`          // how many bytes it sent
}

// SwarmRate is a machine's current payload rate, and the cap on its traffic, which
// includes protocol overhead.
type SwarmRate struct {
	Now Rate `json:"now"`
	Cap Rate `json:"cap"`
}

// Swarm shows which members have how much of a rollout's payload, and who sent it
// to whom.
type Swarm struct {
	RolloutID string        `json:"rollout_id"`
	Artifact  string        `json:"artifact"`
	Version   string        `json:"version"`
	InfoHash  string        `json:"info_hash"`
	Length    int64         `json:"length"`
	Agents    int           `json:"agents"`  // agents in the rollout
	Members   []SwarmMember `json:"members"` // nodes first
	// Sites says what crossed the link of each site that has agents in the swarm.
	Sites []SwarmSite `json:"sites,omitempty"`
	// Bytes is the sum of the agents' payload bytes, by source.
	Bytes SwarmBytes `json:"bytes"`
	// NodeCopies is the amount that the nodes sent, as a multiple of the payload.
	NodeCopies float64 `json:"node_copies"`
	// Makespan is the time of the slowest agent so far. Bound is the shortest time
	// that the caps allow, if each node sends the payload at most 1.3 times; zero if
	// there are no caps.
	Makespan Duration `json:"makespan"`
	Bound    Duration `json:"bound,omitempty"`
	// Forecast is missing while no agent downloads, or none has reported a rate yet.
	Forecast *SwarmForecast `json:"forecast,omitempty"`
}

// SwarmSite says how much of a payload crossed the link of a site. The aim is one copy
// down and none up, however many machines the site has.
type SwarmSite struct {
	Region string `json:"region"`
	Site   string `json:"site"`
	Agents int    `json:"agents"`
	// Complete is how many of the agents have the whole payload.
	Complete int `json:"complete"`
	// Down and Up are the payload bytes that crossed the link. DownCopies and UpCopies are the
	// same amounts as multiples of the payload size.
	Down       int64   `json:"down"`
	Up         int64   `json:"up"`
	DownCopies float64 `json:"down_copies"`
	UpCopies   float64 `json:"up_copies"`
	// Warning says why more than MaxSiteCopies copies crossed the link. Otherwise it is empty.
	Warning string `json:"warning,omitempty"`
}

// MaxSiteCopies is how many copies may cross the link of a site without a warning.
const MaxSiteCopies = 1.3

// SwarmForecast says when the agents that download now will have the payload.
type SwarmForecast struct {
	Agents int      `json:"agents"` // that download now
	Left   Duration `json:"left"`   // until the last of them is complete
	Limit  string   `json:"limit"`  // what determines that, such as "the upload caps of region eu"
	// Summary is a sentence with all of that, for a person.
	Summary string `json:"summary"`
}

// SwarmBytes counts payload bytes by source.
type SwarmBytes struct {
	Site         int64 `json:"site"`          // bytes from agents of the same site
	Region       int64 `json:"region"`        // bytes from other agents of the region
	Node         int64 `json:"node"`          // bytes from nodes
	OtherRegions int64 `json:"other_regions"` // bytes from other regions
	// HTTPS counts the ranges fetched from a node over HTTPS because the swarm was
	// too slow.
	HTTPS   int64 `json:"https"`
	Wasted  int64 `json:"wasted"`  // bytes that arrived and were not needed
	Corrupt int64 `json:"corrupt"` // bytes that failed verification
}

// BySource returns the member's received bytes by source.
func (m *SwarmMember) BySource() SwarmBytes {
	t := m.Transfer
	return SwarmBytes{
		Site: m.FromSite, Region: max(0, t.FromPeers-m.FromSite), Node: max(0, t.FromNodes-t.FromOtherRegions),
		OtherRegions: t.FromOtherRegions, HTTPS: t.FromFallback, Wasted: m.Wasted, Corrupt: m.Corrupt,
	}
}

// Add adds the bytes of another machine.
func (b *SwarmBytes) Add(o SwarmBytes) {
	b.Site += o.Site
	b.Region += o.Region
	b.Node += o.Node
	b.OtherRegions += o.OtherRegions
	b.HTTPS += o.HTTPS
	b.Wasted += o.Wasted
	b.Corrupt += o.Corrupt
}
