package consensus

import (
	"sync"

	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// segmentFiler keeps the full files of the log closed. The library would keep each one open, with a write buffer
// as large as its largest batch, and ten publications can fill a file.
type segmentFiler struct{ types.SegmentFiler }

func newSegmentFiler(dir string) segmentFiler { return segmentFiler{segment.NewFiler(dir, fs.New())} }

// Create starts a segment.
func (f segmentFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.SegmentFiler.Create(info)
	if err != nil {
		return nil, err
	}
	return &tailSegment{filer: f.SegmentFiler, info: info, current: w}, nil
}

// RecoverTail opens the segment that was written last.
func (f segmentFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.SegmentFiler.RecoverTail(info)
	if err != nil {
		return nil, err
	}
	return &tailSegment{filer: f.SegmentFiler, info: info, current: w}, nil
}

// Open checks a full segment, so that a missing one is noticed at the start.
func (f segmentFiler) Open(info types.SegmentInfo) (types.SegmentReader, error) {
	r, err := f.SegmentFiler.Open(info)
	if err != nil {
		return nil, err
	}
	return &fullSegment{filer: f.SegmentFiler, info: info}, r.Close()
}

// tailSegment is the library's writer until it is full, and then a fullSegment.
type tailSegment struct {
	filer types.SegmentFiler
	info  types.SegmentInfo

	// mu guards current against readers. The log never calls Append, Sealed and ForceSeal concurrently.
	mu      sync.RWMutex
	current types.SegmentWriter
}

// Append implements types.SegmentWriter.
func (s *tailSegment) Append(entries []types.LogEntry) error {
	w := s.current
	if err := w.Append(entries); err != nil {
		return err
	}
	sealed, indexStart, err := w.Sealed()
	if err != nil || !sealed {
		return err
	}
	full := &fullSegment{filer: s.filer, info: s.info}
	full.info.IndexStart = indexStart
	full.info.MaxIndex = w.LastIndex()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current = full
	_ = w.Close() // the entries are synced
	return nil
}

// Sealed implements types.SegmentWriter.
func (s *tailSegment) Sealed() (bool, uint64, error) { return s.current.Sealed() }

// ForceSeal implements types.SegmentWriter.
func (s *tailSegment) ForceSeal() (uint64, error) { return s.current.ForceSeal() }

// LastIndex implements types.SegmentWriter.
func (s *tailSegment) LastIndex() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.current.LastIndex()
}

// GetLog implements types.SegmentReader.
func (s *tailSegment) GetLog(index uint64) (*types.PooledBuffer, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.current.GetLog(index)
}

// Close implements io.Closer.
func (s *tailSegment) Close() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.current.Close()
}

// fullSegment opens its file for each read.
type fullSegment struct {
	filer types.SegmentFiler
	info  types.SegmentInfo
}

// GetLog implements types.SegmentReader.
func (s *fullSegment) GetLog(index uint64) (*types.PooledBuffer, error) {
	r, err := s.filer.Open(s.info)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return r.GetLog(index)
}

// Append implements types.SegmentWriter.
func (*fullSegment) Append([]types.LogEntry) error { return types.ErrSealed }

// Sealed implements types.SegmentWriter.
func (s *fullSegment) Sealed() (bool, uint64, error) { return true, s.info.IndexStart, nil }

// ForceSeal implements types.SegmentWriter.
func (s *fullSegment) ForceSeal() (uint64, error) { return s.info.IndexStart, nil }

// LastIndex implements types.SegmentWriter.
func (s *fullSegment) LastIndex() uint64 { return s.info.MaxIndex }

// Close implements io.Closer.
func (*fullSegment) Close() error { return nil }
