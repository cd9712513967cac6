package compat

import (
	"bytes"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
)

// Rows returns the rows of a replicated state by their keys, and the log index of the state. The
// input is a snapshot file, or the stream that a state writes.
func Rows(snapshot []byte) (index uint64, rows map[string]string, err error) {
	at := bytes.Index(snapshot, []byte("RFSTATE1"))
	if at < 0 || len(snapshot) < at+16 {
		return 0, nil, errors.New("not a snapshot")
	}
	rest := snapshot[at+8:]
	index, rest, rows = binary.BigEndian.Uint64(rest), rest[8:], map[string]string{}
	next := func() string {
		n, size := binary.Uvarint(rest)
		if size <= 0 || uint64(len(rest)-size) < n {
			rest = nil
			return ""
		}
		text := string(rest[size : size+int(n)])
		rest = rest[size+int(n):]
		return text
	}
	for {
		key := next()
		if key == "" {
			return index, rows, nil
		}
		rows[key] = next()
	}
}

// Differences returns the keys of the rows that differ between two states.
func Differences(a, b map[string]string) (keys []string) {
	all := maps.Clone(a)
	maps.Copy(all, b)
	for key := range all {
		one, first := a[key]
		other, second := b[key]
		if one != other || first != second {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}
