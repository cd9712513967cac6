package state

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// StoredLevels are the log levels in the data of a stopped node, as of one log entry.
type StoredLevels struct {
	Index uint64
	row   levelsRow
}

// ReadLevels returns the levels of the state in a directory, which may be missing. Unlike Open, it changes no file.
func ReadLevels(dir string) (l StoredLevels, err error) {
	dir = filepath.Join(dir, "db")
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return l, nil
	}
	db, err := pebble.Open(dir, &pebble.Options{ReadOnly: true, Logger: discardLogger{}})
	if errors.Is(err, pebble.ErrDBDoesNotExist) { // a crash has interrupted the node's first start
		return l, nil
	}
	if err != nil {
		return l, fmt.Errorf("read state: %w", err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	if _, err := getRow(db, keyLevels, &l.row); err != nil {
		return l, err
	}
	err = viewRow(db, keyApplied, func(b []byte) error {
		_, err := binary.Decode(b, binary.BigEndian, &l.Index)
		return err
	})
	return l, err
}

// SnapshotLevels returns the levels in a snapshot stream.
func SnapshotLevels(r io.Reader) (l StoredLevels, err error) {
	in := bufio.NewReader(r)
	if l.Index, err = SnapshotIndex(in); err != nil {
		return l, err
	}
	for rows := (&snapshotReader{in: in, sum: sha256.New()}); ; {
		if more, err := rows.next(); err != nil || !more {
			return l, err
		}
		if bytes.Equal(rows.key, keyLevels) {
			err = unmarshal(rows.value, &l.row)
			return l, err
		}
	}
}

// StoredLevels returns the levels of this state.
func (m *Machine) StoredLevels() StoredLevels {
	l := StoredLevels{Index: m.Applied()}
	m.read(keyLevels, &l.row)
	return l
}

// Cluster returns the level that the cluster used.
func (l *StoredLevels) Cluster() int { return max(l.row.Level, noLevel) }

// Node returns the level that a node had announced, or 0.
func (l *StoredLevels) Node(id string) int { return l.row.Nodes[id] }

// Follow moves the levels to a later entry of the log, without applying that entry. It ignores earlier entries.
// enrolled are the nodes after that entry, as far as the caller knows them: one that has announced nothing keeps the
// cluster at its level.
func (l *StoredLevels) Follow(e Entry, enrolled []api.Node) {
	if e.Index <= l.Index {
		return
	}
	l.Index = e.Index
	if typ := TypeOfEntry(e.Data); typ != TypeAnnounce && typ != TypeRemoveNode && typ != TypeSigned && typ != TypeInitCluster {
		return
	}
	_, b, _ := decodeEntry(e.Data) // applying the entry reports the error
	l.row.Nodes = cloneMap(l.row.Nodes)
	switch b := unsigned(b).(type) {
	case InitCluster:
		l.row.Level = max(l.row.Level, b.Level)
	case Announce:
		if b.Level >= l.row.Level {
			l.row.Nodes[b.NodeID] = b.Level
		}
	case RemoveNode:
		delete(l.row.Nodes, b.ID)
	}
	all := cloneMap(l.row.Nodes)
	for _, n := range enrolled {
		all[n.ID] = max(all[n.ID], noLevel)
	}
	l.row.raise(all)
}
