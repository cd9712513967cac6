package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"os"

	"github.com/hashicorp/raft"

	"redflag/consensus/state"
)

// committedSize is the length of a committedMark in bytes: index, term and their CRC-32.
const committedSize = 20

// committedMark is a file that names the last log entry that this node has applied. After a crash the state is at
// an earlier entry, and Raft replays the log only when a leader says how much of it is committed. With the mark, a
// node that is cut off replays it by itself. The file is never synced: an older mark is still true.
type committedMark struct{ *os.File }

// set moves the mark to an entry. A failure only leaves the mark where it is.
func (m committedMark) set(log *raft.Log) {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, committedSize), log.Index)
	b = binary.BigEndian.AppendUint64(b, log.Term)
	_, _ = m.WriteAt(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)), 0)
}

// get returns the marked entry, or zeros if the file is new or damaged.
func (m committedMark) get() (index, term uint64) {
	var b [committedSize]byte
	if _, err := m.ReadAt(b[:], 0); err != nil || crc32.ChecksumIEEE(b[:16]) != binary.BigEndian.Uint32(b[16:]) {
		return 0, 0
	}
	return binary.BigEndian.Uint64(b[:]), binary.BigEndian.Uint64(b[8:])
}

// replay applies the log from the index first up to the mark. A mark whose entry is not in the log with the same
// term belongs to another log, and is ignored.
func (s *storage) replay(first uint64) error {
	last, term := s.committed.get()
	var log raft.Log
	if err := s.log.GetLog(last, &log); last < first || errors.Is(err, raft.ErrLogNotFound) || (err == nil && log.Term != term) {
		return nil
	}
	return s.apply(first, last)
}

// apply applies the log entries from first to last.
func (s *storage) apply(first, last uint64) error {
	for e, err := range s.entries(first, last) {
		if err == nil {
			_, err = s.machine.Apply(e)
		}
		if err != nil {
			return fmt.Errorf("replay log: %w", err)
		}
	}
	return nil
}

// entries yields those log entries from first to last that are for the state.
func (s *storage) entries(first, last uint64) iter.Seq2[state.Entry, error] {
	return func(yield func(state.Entry, error) bool) {
		for index := first; index <= last; index++ {
			var log raft.Log
			if err := s.log.GetLog(index, &log); err != nil {
				yield(state.Entry{}, fmt.Errorf("read entry %d: %w", index, err))
				return
			}
			if log.Type == raft.LogCommand && !yield(state.Entry{Index: index, Data: log.Data}, nil) {
				return
			}
		}
	}
}
