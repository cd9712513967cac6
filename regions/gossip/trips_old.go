package gossip

import "github.com/fxamacker/cbor/v2"

// oldPosition returns a network coordinate at the origin. Nodes up to 1.1.0 measure only the pings whose answers have one.
func oldPosition() []byte {
	const dimensions, largestError, leastHeight = 8, 1.5, 10e-6
	b, _ := cbor.Marshal(map[int]any{1: make([]float64, dimensions), 2: largestError, 3: 0.0, 4: leastHeight}) // floats can be encoded
	return b
}
