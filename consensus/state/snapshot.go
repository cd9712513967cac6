package state

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// A snapshot stream consists of a magic number, the applied index, all rows sorted
// by key, an empty key, and the SHA-256 of the encoded rows.
const snapshotMagic = "RFSTATE1"

// Snapshot is the whole state at one entry. It is cheap to take and can be written
// while entries are applied. Close it soon, because it keeps old files of the store
// from being deleted.
type Snapshot struct {
	index  uint64
	rows   *rows
	levels []byte // replaces the row of keyLevels, unless it is nil
}

// Snapshot takes a snapshot of the current state.
func (m *Machine) Snapshot() (*Snapshot, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if err := m.Err(); err != nil {
		return nil, err
	}
	// Use an iterator instead of a Pebble snapshot, because Restore would remove rows from a Pebble snapshot.
	all, err := m.rowsLocked(firstKey, lastKey)
	if err != nil {
		return nil, err
	}
	return &Snapshot{index: m.Applied(), rows: all}, nil
}

// SnapshotForDowngrade takes a snapshot that the last release can restore. In the snapshot, no node has announced a
// higher log level than the cluster uses. Without that change, a restore would raise the cluster's level to the level
// that the restored node has announced, because the restore removes all other nodes.
func (m *Machine) SnapshotForDowngrade() (*Snapshot, error) {
	s, err := m.Snapshot()
	if err != nil {
		return nil, err
	}
	if err := s.capAnnouncedLevels(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Snapshot) capAnnouncedLevels() (err error) {
	if !s.rows.SeekGE(keyLevels) || !bytes.Equal(s.rows.Key(), keyLevels) {
		return s.rows.Error()
	}
	var row levelsRow
	if err := unmarshal(s.rows.Value(), &row); err != nil {
		return err
	}
	for id, level := range row.Nodes {
		row.Nodes[id] = min(level, row.Level)
	}
	s.levels, err = marshal(row)
	return err
}

// value returns the value of the current row. For the row of the log levels, it returns the replacement s.levels if
// that is set.
func (s *Snapshot) value() []byte {
	if s.levels != nil && bytes.Equal(s.rows.Key(), keyLevels) {
		return s.levels
	}
	return s.rows.Value()
}

// Index returns the log index of the last entry in the snapshot.
func (s *Snapshot) Index() uint64 { return s.index }

// Close releases the snapshot.
func (s *Snapshot) Close() error { return s.rows.Close() }

// Size returns the number of bytes that Write writes. It reads all rows.
func (s *Snapshot) Size() (int64, error) {
	n := int64(len(snapshotMagic) + 8 + 1 + sha256.Size)
	var frame []byte
	for ok := s.rows.First(); ok; ok = s.rows.Next() {
		frame = appendRow(frame[:0], s.rows.Key(), s.value())
		n += int64(len(frame))
	}
	return n, s.rows.Error()
}

// Write writes a stream that Restore can read.
func (s *Snapshot) Write(w io.Writer) error {
	buf := bufio.NewWriterSize(w, 256<<10)
	_, _ = buf.WriteString(snapshotMagic) // a write error is returned later, by Flush
	_, _ = buf.Write(binary.BigEndian.AppendUint64(nil, s.index))
	sum, err := s.writeRows(buf)
	if err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	_ = buf.WriteByte(0)
	_, _ = buf.Write(sum)
	if err := buf.Flush(); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	return nil
}

// writeRows writes all rows and returns their hash.
func (s *Snapshot) writeRows(w io.Writer) ([]byte, error) {
	sum := sha256.New()
	both := io.MultiWriter(w, sum)
	var frame []byte
	for ok := s.rows.First(); ok; ok = s.rows.Next() {
		frame = appendRow(frame[:0], s.rows.Key(), s.value())
		if _, err := both.Write(frame); err != nil {
			return nil, err
		}
	}
	return sum.Sum(nil), s.rows.Error()
}

func appendRow(b, key, value []byte) []byte {
	b = append(binary.AppendUvarint(b, uint64(len(key))), key...)
	return append(binary.AppendUvarint(b, uint64(len(value))), value...)
}

// Hash returns a SHA-256 over all rows, including the applied index. It is equal on
// all nodes that have applied the same entries.
func (m *Machine) Hash() ([]byte, error) {
	s, err := m.Snapshot()
	if err != nil {
		return nil, err
	}
	sum, err := s.writeRows(io.Discard)
	return sum, errors.Join(err, s.Close())
}
