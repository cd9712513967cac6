package plain

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"time"
)

// answer is the tracker's answer to an announce.
type answer struct {
	complete, incomplete int
	peers                []client
}

// encode returns the bencoded answer. The peers are strings of IPv4 and IPv6
// addresses (BEP 23, BEP 7), or a list of dictionaries (BEP 3).
func (a answer) encode(compact bool) []byte {
	b := fmt.Appendf(nil, "d8:completei%de10:incompletei%de8:intervali%de12:min intervali%de5:peers",
		a.complete, a.incomplete, int(interval.Seconds()), int(minInterval.Seconds()))
	if !compact {
		b = append(b, 'l')
		for _, p := range a.peers {
			b = append(b, "d2:ip"...)
			b = appendString(b, p.at.Addr().String())
			b = append(b, "7:peer id"...)
			b = appendString(b, p.id)
			b = fmt.Appendf(b, "4:porti%dee", p.at.Port())
		}
		return append(b, "ee"...)
	}
	var four, six []byte
	for _, p := range a.peers {
		if p.at.Addr().Is4() {
			four = appendAddr(four, p.at)
		} else {
			six = appendAddr(six, p.at)
		}
	}
	b = appendString(b, string(four))
	if len(six) > 0 {
		b = append(b, "6:peers6"...)
		b = appendString(b, string(six))
	}
	return append(b, 'e')
}

func appendAddr(b []byte, at netip.AddrPort) []byte {
	b = append(b, at.Addr().AsSlice()...)
	return binary.BigEndian.AppendUint16(b, at.Port())
}

func encodeFailure(reason string) []byte {
	b := append([]byte("d"), "14:failure reason"...)
	return append(appendString(b, reason), 'e')
}

// appendString appends a bencoded string.
func appendString(b []byte, s string) []byte {
	return append(fmt.Appendf(b, "%d:", len(s)), s...)
}

// Torrent returns a .torrent file (BEP 3) with the given info dictionary, which
// stays unchanged, because its hash identifies the payload.
func Torrent(info []byte, announce string, created time.Time) []byte {
	b := []byte("d8:announce")
	b = appendString(b, announce)
	b = append(b, "10:created by"...)
	b = appendString(b, "redflag")
	b = fmt.Appendf(b, "13:creation datei%de", created.Unix())
	b = append(b, "4:info"...)
	return append(append(b, info...), 'e')
}
