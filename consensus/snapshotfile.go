package consensus

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/fxamacker/cbor/v2"

	"redflag/consensus/state"
	"redflag/internal/base/durable"
)

// A snapshot file consists of a magic number, the length of the header (4 bytes,
// big-endian), the header (CBOR), the stream of the state, and the SHA-256 of all
// of that.
//
// The magic number ends with the format number. The header is at the same position in every
// format, so that an older binary can say which version is needed.
const (
	snapshotFormat    = 1
	snapshotFileMagic = "RFSNAP01"
	snapshotPrefix    = len(snapshotFileMagic) + 4
	maxSnapshotHeader = 4 << 10

	// MaxSnapshotFile is the largest snapshot file, in bytes.
	MaxSnapshotFile = 64 << 30
)

// ErrNoSnapshot means that a file is not a complete, undamaged snapshot.
var ErrNoSnapshot = errors.New("not a complete snapshot")

// SnapshotHeader says which node and state a snapshot file comes from.
type SnapshotHeader struct {
	ClusterID string    `cbor:"1,keyasint" json:"cluster_id"`
	NodeID    string    `cbor:"2,keyasint" json:"node"` // node that wrote the file
	Index     uint64    `cbor:"3,keyasint" json:"index"`
	Term      uint64    `cbor:"4,keyasint" json:"term"` // Raft term at the time of writing
	WrittenAt time.Time `cbor:"5,keyasint" json:"written_at"`
	Size      int64     `cbor:"6,keyasint" json:"state_size"` // length of the state's stream, in bytes
	// Version is the version that wrote the file. It is "" in files from the earliest versions.
	Version string `cbor:"7,keyasint,omitempty" json:"version,omitempty"`
}

// SnapshotWriter writes a snapshot of the state to a file or a connection. Close it
// soon, because it keeps old files of the store from being deleted.
type SnapshotWriter struct {
	head  []byte // magic, length and header
	size  int64
	state *state.Snapshot
}

// NewSnapshot takes a snapshot of this node's current state.
func (c *Cluster) NewSnapshot() (*SnapshotWriter, error) { return c.newSnapshot(c.State().Snapshot) }

func (c *Cluster) newSnapshot(take func() (*state.Snapshot, error)) (*SnapshotWriter, error) {
	if c.alone.Load() && c.SinceTick() > IdleTick { // the last Tick is the time of the snapshot
		ctx, cancel := context.WithTimeout(c.ctx, tickInterval)
		_, _ = c.Propose(ctx, state.TypeTick, state.Tick{}) // a node whose disk fails needs a backup most
		cancel()
	}
	taken, err := take()
	if err != nil {
		return nil, err
	}
	w, err := newSnapshotWriter(taken, SnapshotHeader{NodeID: c.cfg.NodeID, Term: c.raft.CurrentTerm(), WrittenAt: c.cfg.Now().UTC()}, c.State())
	if err != nil {
		return nil, errors.Join(err, taken.Close())
	}
	return w, nil
}

func newSnapshotWriter(taken *state.Snapshot, h SnapshotHeader, m *state.Machine) (*SnapshotWriter, error) {
	cluster, _ := m.Cluster() // the cluster's id never changes
	h.ClusterID, h.Index, h.Version = cluster.ID, taken.Index(), durable.Version
	var err error
	if h.Size, err = taken.Size(); err != nil {
		return nil, fmt.Errorf("measure snapshot: %w", err)
	}
	encoded, err := cbor.Marshal(h)
	if err != nil {
		return nil, fmt.Errorf("encode snapshot header: %w", err)
	}
	head := binary.BigEndian.AppendUint32([]byte(snapshotFileMagic), uint32(len(encoded)))
	head = append(head, encoded...)
	return &SnapshotWriter{head: head, size: int64(len(head)) + h.Size + sha256.Size, state: taken}, nil
}

// Size returns the length of the file that Write writes, in bytes.
func (w *SnapshotWriter) Size() int64 { return w.size }

// Close releases the snapshot.
func (w *SnapshotWriter) Close() error { return w.state.Close() }

// Write writes a file that OpenSnapshot can read.
func (w *SnapshotWriter) Write(to io.Writer) error {
	sum := sha256.New()
	both := io.MultiWriter(to, sum)
	if _, err := both.Write(w.head); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	if err := w.state.Write(both); err != nil {
		return err
	}
	if _, err := to.Write(sum.Sum(nil)); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	return nil
}

// SnapshotFile is a snapshot file that OpenSnapshot has verified.
type SnapshotFile struct {
	Header SnapshotHeader
	Info   state.SnapshotInfo
	Size   int64  // of the file
	SHA256 []byte // of the file without its last 32 bytes, which hold this hash

	from io.ReaderAt
	at   int64 // offset of the state's stream
}

// OpenSnapshot reads and verifies a whole snapshot file. It calls progress as it
// reads, unless progress is nil. If the file is damaged, incomplete or of another
// kind, the error is ErrNoSnapshot.
func OpenSnapshot(from io.ReaderAt, size int64, progress func(done, total int64)) (*SnapshotFile, error) {
	f := &SnapshotFile{Size: size, from: from}
	err := f.readHeader()
	if err == nil {
		err = f.checkSum(progress)
	}
	if err == nil {
		f.Info, err = state.InspectSnapshot(f.State())
	}
	if err == nil && (f.Info.Index != f.Header.Index || f.Info.ClusterID != f.Header.ClusterID) {
		err = errors.New("the header does not match the state")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoSnapshot, err)
	}
	return f, nil
}

// State returns the stream of the state, for Restore.
func (f *SnapshotFile) State() io.Reader {
	return io.NewSectionReader(f.from, f.at, f.Header.Size)
}

func (f *SnapshotFile) readHeader() error {
	if f.Size > MaxSnapshotFile {
		return fmt.Errorf("the file has %d bytes, more than the limit of %d GiB", f.Size, MaxSnapshotFile>>30)
	}
	prefix := make([]byte, snapshotPrefix)
	if _, err := f.from.ReadAt(prefix, 0); err != nil {
		return fmt.Errorf("read the start: %w", err)
	}
	var format int
	if n, _ := fmt.Sscanf(string(prefix[:len(snapshotFileMagic)]), "RFSNAP%02d", &format); n != 1 {
		return errors.New("the file does not start with the magic number of a snapshot")
	}
	size := binary.BigEndian.Uint32(prefix[len(snapshotFileMagic):])
	if size > maxSnapshotHeader {
		return fmt.Errorf("the header has %d bytes, more than allowed", size)
	}
	header := make([]byte, size)
	if _, err := f.from.ReadAt(header, int64(len(prefix))); err != nil {
		return fmt.Errorf("read the header: %w", err)
	}
	err := cbor.Unmarshal(header, &f.Header)
	if newer := (durable.Format{Number: format, Version: f.Header.Version}).Check("the snapshot", snapshotFormat); newer != nil {
		return newer
	}
	if err != nil {
		return fmt.Errorf("decode the header: %w", err)
	}
	f.at = int64(len(prefix) + len(header))
	if want := f.at + f.Header.Size + sha256.Size; f.Header.Size < 0 || want != f.Size {
		return fmt.Errorf("the file has %d bytes instead of %d", f.Size, want)
	}
	return nil
}

// checkSum compares the hash at the end of the file with the rest of the file.
func (f *SnapshotFile) checkSum(progress func(done, total int64)) error {
	want := make([]byte, sha256.Size)
	end := f.Size - sha256.Size
	if _, err := f.from.ReadAt(want, end); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("read the checksum: %w", err)
	}
	sum := sha256.New()
	in := bufio.NewReaderSize(io.NewSectionReader(f.from, 0, end), 256<<10)
	for done := int64(0); done < end; {
		n, err := io.CopyN(sum, in, min(1<<20, end-done))
		if err != nil {
			return fmt.Errorf("read the file: %w", err)
		}
		if done += n; progress != nil {
			progress(done, end)
		}
	}
	if f.SHA256 = sum.Sum(nil); !bytes.Equal(f.SHA256, want) {
		return errors.New("the checksum does not match: the file is damaged")
	}
	return nil
}
