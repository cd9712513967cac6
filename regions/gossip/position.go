package gossip

import (
	"slices"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/coordinate"
)

// positions estimates round trips between nodes by network coordinates: Vivaldi
// (Dabek et al., SIGCOMM 2004). It uses the pings that memberlist sends anyway,
// and each answer contains the other node's coordinate. Coordinates need many pings to
// settle, so this node's own round trips are taken as measured.
type positions struct {
	here *coordinate.Client

	mu    sync.Mutex
	byID  map[string]*coordinate.Coordinate // as last received
	trips map[string][]time.Duration        // the last keptTrips measurements, by node ID
}

// position is an encoded coordinate. Its lengths are in seconds.
type position struct {
	Vec        []float64 `cbor:"1,keyasint"`
	Error      float64   `cbor:"2,keyasint"`
	Adjustment float64   `cbor:"3,keyasint"`
	Height     float64   `cbor:"4,keyasint"`
}

// maxPosition bounds an encoded position, in bytes.
const maxPosition = 256

// keptTrips is the number of measurements of which the shortest counts. A ping takes longer if it has to open a stream.
const keptTrips = 3

func newPositions() (*positions, error) {
	here, err := coordinate.NewClient(coordinate.DefaultConfig())
	if err != nil {
		return nil, err
	}
	return &positions{here: here, byID: map[string]*coordinate.Coordinate{}, trips: map[string][]time.Duration{}}, nil
}

// AckPayload implements memberlist.PingDelegate.
func (p *positions) AckPayload() []byte {
	c := p.here.GetCoordinate()
	b, err := cbor.Marshal(position{Vec: c.Vec, Error: c.Error, Adjustment: c.Adjustment, Height: c.Height})
	if err != nil {
		return nil // cannot happen: floats can be encoded
	}
	return b
}

// NotifyPingComplete implements memberlist.PingDelegate. Older nodes send no
// position, and an answer that this node has made itself has none.
func (p *positions) NotifyPingComplete(n *memberlist.Node, rtt time.Duration, payload []byte) {
	c, err := decodePosition(payload)
	if err != nil {
		return
	}
	if _, err := p.here.Update(n.Name, c, rtt); err != nil {
		return // the coordinate is invalid
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.byID[n.Name] = c
	trips := append(p.trips[n.Name], rtt)
	p.trips[n.Name] = trips[max(0, len(trips)-keptTrips):]
}

func decodePosition(b []byte) (*coordinate.Coordinate, error) {
	var w position
	if len(b) > maxPosition || metaMode.Unmarshal(b, &w) != nil {
		return nil, errMeta
	}
	c := &coordinate.Coordinate{Vec: w.Vec, Error: w.Error, Adjustment: w.Adjustment, Height: w.Height}
	if !c.IsValid() || !c.IsCompatibleWith(coordinate.NewCoordinate(coordinate.DefaultConfig())) {
		return nil, errMeta
	}
	return c, nil
}

// forget removes a node that has left.
func (p *positions) forget(id string) {
	p.here.ForgetNode(id)
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.byID, id)
	delete(p.trips, id)
}

// distances returns the estimated round trip from one node to each node with a
// known position. from is a node ID, or empty for this node.
func (p *positions) distances(from string) map[string]time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := map[string]time.Duration{}
	for id, c := range p.byID {
		if from == "" {
			out[id] = max(slices.Min(p.trips[id]), time.Microsecond) // 0 would mean unknown
		} else if center := p.byID[from]; center != nil && id != from {
			out[id] = center.DistanceTo(c)
		}
	}
	return out
}
