package gossip

import (
	"bytes"
	"encoding/binary"
	"maps"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"
)

// memberlist pings all nodes in turn, and cannot be told to leave one out. So the transport answers
// the ping of a node for which Config.Vouches has other evidence.
const (
	// measuredPings is how many pings of such a node go out nevertheless, at first and again after each
	// measureEvery. They measure the round trip.
	measuredPings = 8
	measureEvery  = 6 * time.Hour
	// doubtFor is how long nobody vouches for a node after a reason to doubt that it lives.
	doubtFor = 20 * time.Second
)

// The first byte of a message of memberlist is its type.
const (
	msgPing         = 0
	msgIndirectPing = 1
	msgAck          = 2
	msgSuspect      = 3
	msgCompound     = 7
	msgChecksum     = 12
)

// vouching decides which pings need no answer from their node.
type vouching struct {
	vouches func(id string) bool // may be nil
	// patience is how long a ping that goes out waits for the real answer. It is shorter than memberlist's.
	patience time.Duration

	mu       sync.Mutex
	doubted  map[string]time.Time // until when, by node ID
	measured map[string]series    // by node ID
}

// series counts the pings of a node that have gone out since a time.
type series struct {
	since time.Time
	pings int
}

// doubt suspends the vouching for a node.
func (v *vouching) doubt(id string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(v.doubted, func(_ string, until time.Time) bool { return now.After(until) })
	if len(v.doubted) < maxPeers {
		v.doubted[id] = now.Add(doubtFor)
	}
}

// measureAgain lets the next pings of a node measure its round trip, which is forgotten or may have changed.
func (v *vouching) measureAgain(id string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.measured, id)
}

// noteDoubts doubts each node that messages call suspect, or ask this node to ping for another.
func (v *vouching) noteDoubts(messages [][]byte) {
	for _, m := range messages {
		var about struct{ Node string }
		if (m[0] == msgSuspect || m[0] == msgIndirectPing) && decode(m, &about) {
			v.doubt(about.Node)
		}
	}
}

// decide counts a ping of a node. It reports whether the node is known to live, and whether the ping should
// measure the round trip.
func (v *vouching) decide(id string) (lives, measure bool) {
	lives = v.vouches != nil && v.vouches(id)
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.measured[id]
	if time.Since(s.since) > measureEvery {
		maps.DeleteFunc(v.measured, func(_ string, s series) bool { return time.Since(s.since) > measureEvery })
		s = series{since: time.Now()}
	}
	s.pings++
	v.measured[id] = s
	return lives && time.Now().After(v.doubted[id]), s.pings <= measuredPings
}

// answerHere answers a ping in an outgoing packet if its node is known to live. It reports whether the packet
// has no other purpose. If it has one, the answer comes late, and only counts if the real one is later still:
// over a slow link, opening the streams for a ping takes longer than memberlist waits.
func (t *transport) answerHere(packet []byte, id string) (done bool) {
	messages := split(packet)
	t.vouching.noteDoubts(messages)
	var ping struct{ SeqNo uint32 }
	if len(messages) == 0 || messages[0][0] != msgPing || !decode(messages[0], &ping) {
		return false
	}
	lives, measure := t.vouching.decide(id)
	ack := bytes.NewBuffer([]byte{msgAck})
	if !lives || codec.NewEncoder(ack, &msgpack).Encode(ping) != nil {
		return false
	}
	done, wait := true, time.Duration(0)
	if measure || len(messages) > 1 {
		done, wait = false, t.vouching.patience
	}
	time.AfterFunc(wait, func() {
		select {
		case t.packets <- &memberlist.Packet{Buf: ack.Bytes(), From: net.TCPAddrFromAddrPort(t.self), Timestamp: time.Now()}:
		case <-t.ctx.Done():
		}
	})
	return done
}

// msgpack is the encoding of memberlist's messages.
var msgpack codec.MsgpackHandle

func decode(message []byte, into any) bool {
	return codec.NewDecoderBytes(message[1:], &msgpack).Decode(into) == nil
}

// split returns the messages of a packet, as far as it is well-formed. None of them is empty.
func split(packet []byte) (messages [][]byte) {
	if len(packet) >= 5 && packet[0] == msgChecksum {
		packet = packet[5:]
	}
	if len(packet) < 2 {
		return nil
	}
	if packet[0] != msgCompound {
		return [][]byte{packet}
	}
	// A compound message has the number of its parts, two bytes for the length of each, and the parts.
	start := 2 + 2*int(packet[1])
	if len(packet) < start {
		return nil
	}
	for lengths, rest := packet[2:start], packet[start:]; len(lengths) > 0; lengths = lengths[2:] {
		n := int(binary.BigEndian.Uint16(lengths))
		if n == 0 || n > len(rest) {
			break
		}
		messages, rest = append(messages, rest[:n]), rest[n:]
	}
	return messages
}
