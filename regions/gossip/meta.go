package gossip

import (
	"errors"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/fxamacker/cbor/v2"
	"github.com/hashicorp/memberlist"

	"redflag/api"
)

// meta is a node's description of itself, without its ID. Unknown keys, which a
// newer version may add, are ignored.
type meta struct {
	Region   string `cbor:"1,keyasint"`
	MeshAddr string `cbor:"2,keyasint"`
	Version  string `cbor:"3,keyasint,omitempty"`
	Load     int    `cbor:"4,keyasint,omitempty"`
	API      string `cbor:"5,keyasint,omitempty"`
	Started  int64  `cbor:"6,keyasint,omitempty"`
}

// maxLoad bounds the load that a node may announce, in percent.
const maxLoad = 100_000

var metaMode = func() cbor.DecMode {
	m, err := cbor.DecOptions{
		DupMapKey:        cbor.DupMapKeyEnforcedAPF,
		IndefLength:      cbor.IndefLengthForbidden,
		TagsMd:           cbor.TagsForbidden,
		MaxNestedLevels:  4,
		MaxMapPairs:      64,
		MaxArrayElements: 64,
	}.DecMode()
	if err != nil {
		panic(err) // the options are constant
	}
	return m
}()

var errMeta = errors.New("malformed node description")

func encodeMeta(m Member) ([]byte, error) {
	b, err := cbor.Marshal(meta{Region: m.Region, MeshAddr: m.MeshAddr, Version: m.Version, Load: m.Load, API: m.API, Started: m.Started})
	if err != nil {
		return nil, fmt.Errorf("encode node description: %w", err)
	}
	if _, err := decodeMeta(b); err != nil {
		return nil, fmt.Errorf("%w: region %q, mesh address %q, API address %q, version %q", err, m.Region, m.MeshAddr, m.API, m.Version)
	}
	return b, nil
}

// decodeMeta decodes at most memberlist.MetaMaxSize bytes.
func decodeMeta(b []byte) (meta, error) {
	var m meta
	if len(b) > memberlist.MetaMaxSize || metaMode.Unmarshal(b, &m) != nil {
		return meta{}, errMeta
	}
	if _, _, err := net.SplitHostPort(m.MeshAddr); err != nil {
		return meta{}, errMeta
	}
	if _, _, err := net.SplitHostPort(m.API); err != nil && m.API != "" {
		return meta{}, errMeta
	}
	if !api.ValidID(m.Region) || len(m.Version) > api.MaxIDLength || m.Load < 0 || m.Load > maxLoad {
		return meta{}, errMeta
	}
	return m, nil
}

// delegate gives this node's description to memberlist. Nothing else is gossiped.
type delegate struct{ meta atomic.Pointer[[]byte] }

func (d *delegate) NodeMeta(int) []byte           { return *d.meta.Load() }
func (*delegate) NotifyMsg([]byte)                {}
func (*delegate) GetBroadcasts(int, int) [][]byte { return nil }
func (*delegate) LocalState(bool) []byte          { return nil }
func (*delegate) MergeRemoteState([]byte, bool)   {}
