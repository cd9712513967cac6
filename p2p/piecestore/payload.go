package piecestore

import (
	"errors"
	"fmt"
	"io/fs"
	"math/bits"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"redflag/internal/base/durable"
	"redflag/p2p/infodict"
)

// Payload is one directory of the store: the data, and which pieces of it are
// verified and on disk. It is safe for concurrent use.
type Payload struct {
	dir         string
	Length      int64
	PieceLength int64
	Pieces      int

	// Watcher is called when the state of a piece changes. It must be set before the BitTorrent library uses the
	// payload.
	Watcher Watcher
	// Completed is closed when every piece is on disk. Failed is closed when the
	// disk has failed, or the info dictionary is not the expected one; Err says
	// why.
	Completed, Failed chan struct{}

	dataMu sync.RWMutex // held for writing while LinkTo replaces data; taken after mu
	data   *os.File
	checks checks

	syncMu sync.Mutex // held while data is synced; taken before mu
	// syncErr is the error of the first failed fsync. It is permanent, because the kernel may have dropped the
	// unwritten data, and a later fsync would succeed regardless. It is guarded by syncMu.
	syncErr error

	mu           sync.Mutex
	info         []byte    // nil until it is known
	verified     []byte    // by piece, as in BEP 3: bit i is bit 7-i%8 of byte i/8
	synced       []byte    // like verified, but only the pieces whose data is synced to disk
	unsynced     []int     // verified pieces that are not synced yet
	lastSync     time.Time // when data was last synced
	missing      int       // pieces that are not verified
	stampedAs    []byte    // content of the stamp file, once the payload is complete
	completeOnce sync.Once // closes Completed
	err          error     // why Failed is closed
}

// Verified pieces are synced in batches, because each fsync is slow and wears out cheap flash memory. After a power
// failure, the pieces that were not synced are fetched again. After a crash of the process alone they are found
// again: see recoverPieces.
const (
	syncBytes = 8 << 20
	syncTime  = time.Second
)

// Watcher is told about pieces, on the goroutine that hashed or wrote them.
type Watcher interface {
	// PieceStarted is called after each write of a block.
	PieceStarted(index int)
	// PieceVerified is called when a piece has passed its hash check.
	PieceVerified(index int)
	// PieceCorrupt is called when a piece has failed its hash check.
	PieceCorrupt(index int)
}

func newPayload(dir string, length, pieceLength int64) *Payload {
	n := infodict.CountPieces(length, pieceLength)
	return &Payload{
		dir:         dir,
		Length:      length,
		PieceLength: pieceLength,
		Pieces:      n,
		verified:    make([]byte, (n+7)/8),
		synced:      make([]byte, (n+7)/8),
		missing:     n,
		checks:      checks{pieces: map[int]func() ([]uint32, error){}, unverified: map[int][]uint32{}},
		Completed:   make(chan struct{}),
		Failed:      make(chan struct{}),
	}
}

// create opens the data file for writing. A new file is created as a sparse file of its final length. A
// linked file is never written to, so a linked payload begins again without any piece.
func (p *Payload) create() error {
	if isLinked(p.dir) {
		if err := p.clearBits(); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(filepath.Join(p.dir, fileData), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return diskError("open payload", err)
	}
	p.data = f
	if st, err := f.Stat(); err == nil && st.Size() == p.Length {
		return nil // setting the same size would change the file's times
	}
	if err := f.Truncate(p.Length); err != nil {
		return diskError("size payload", err)
	}
	return diskError("sync payload directory", durable.SyncDir(p.dir))
}

// acceptInfo stores the info dictionary that the BitTorrent library has received.
func (p *Payload) acceptInfo(l infodict.Layout) error {
	if l.Length != p.Length || l.PieceLength != p.PieceLength {
		return fmt.Errorf("%w: peers say %d bytes in pieces of %d, expected %d in pieces of %d",
			infodict.ErrMismatch, l.Length, l.PieceLength, p.Length, p.PieceLength)
	}
	if p.Info() != nil {
		return nil
	}
	return p.setInfo(l.Encode())
}

func (p *Payload) setInfo(b []byte) error {
	if err := durable.WriteFile(filepath.Join(p.dir, fileInfo), b, 0o600); err != nil {
		return diskError("write info dictionary", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.info = b
	return nil
}

// Info returns the info dictionary; nil until it is known.
func (p *Payload) Info() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.info
}

// storedBits reads the bitfield of verified pieces from disk. It returns nil if the bitfield has the wrong length,
// or if the data file is missing.
func (p *Payload) storedBits() ([]byte, error) {
	st, err := os.Stat(dataPath(p.dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, diskError("find payload", err)
	}
	usable := err == nil && st.Size() == p.Length
	b, err := durable.ReadFile(filepath.Join(p.dir, filePieces), int64(len(p.verified)))
	if err != nil || len(b) != len(p.verified) || !usable {
		return nil, nil //nolint:nilerr // the caller writes a new bitfield
	}
	if rest := p.Pieces % 8; rest != 0 {
		b[len(b)-1] &= 0xff << (8 - rest)
	}
	return b, nil
}

// readBits loads the bitfield of verified pieces from disk. If there is no usable one, it writes an empty one.
func (p *Payload) readBits() error {
	b, err := p.storedBits()
	if err != nil {
		return err
	}
	if b == nil {
		return p.writeBits()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.verified = b
	p.synced = slices.Clone(b)
	for _, x := range b {
		p.missing -= bits.OnesCount8(x)
	}
	return nil
}

// clearBits marks every piece as missing, in memory and on disk.
func (p *Payload) clearBits() error {
	p.mu.Lock()
	clear(p.verified)
	clear(p.synced)
	p.missing = p.Pieces
	p.mu.Unlock()
	return p.writeBits()
}

// writeBits atomically replaces the file that holds the bitfield of synced pieces.
func (p *Payload) writeBits() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return diskError("write piece bits", durable.WriteFile(filepath.Join(p.dir, filePieces), p.synced, 0o600))
}

// setAllBits marks every piece as verified and synced, in memory only.
func (p *Payload) setAllBits() {
	for i := range p.Pieces {
		p.verified[i/8] |= bitMask(i)
		p.synced[i/8] |= bitMask(i)
	}
}

func bitMask(i int) byte { return 0x80 >> (i % 8) }

// Has reports whether piece i is verified.
func (p *Payload) Has(i int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.verified[i/8]&bitMask(i) != 0
}

// markVerified records that piece i is verified. It syncs once enough pieces or
// time have accumulated, and after the last piece.
func (p *Payload) markVerified(i int) error {
	p.mu.Lock()
	if p.verified[i/8]&bitMask(i) == 0 {
		p.verified[i/8] |= bitMask(i)
		p.missing--
		p.unsynced = append(p.unsynced, i)
	}
	due := p.missing == 0 || int64(len(p.unsynced))*p.PieceLength >= syncBytes || time.Since(p.lastSync) >= syncTime
	p.mu.Unlock()
	if !due {
		return nil
	}
	return p.sync()
}

// sync flushes the verified pieces to disk. It syncs the data before it updates the bitfield file, so that a crash
// never leaves a piece marked whose data is lost.
func (p *Payload) sync() error {
	p.syncMu.Lock()
	defer p.syncMu.Unlock()
	p.mu.Lock()
	fresh := len(p.unsynced)
	p.mu.Unlock()
	if fresh == 0 {
		return nil
	}
	if p.syncErr == nil {
		p.syncErr = diskError("sync payload", p.data.Sync())
	}
	if p.syncErr != nil {
		return p.syncErr
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastSync = time.Now()
	for _, i := range p.unsynced[:fresh] {
		p.synced[i/8] |= bitMask(i)
	}
	if err := p.writeSynced(); err != nil {
		return err
	}
	p.unsynced = slices.Delete(p.unsynced, 0, fresh)
	if p.missing == 0 && len(p.unsynced) == 0 {
		if err := p.writeStamp(); err != nil {
			return err
		}
		_ = p.markUsed(time.Now()) // only the order of eviction depends on it
	}
	p.signalComplete()
	return nil
}

// signalIfComplete closes Completed if a payload was complete when it was opened.
func (p *Payload) signalIfComplete() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.signalComplete()
}

// signalComplete closes Completed if every piece is on disk. The caller must hold mu.
func (p *Payload) signalComplete() {
	if p.isSynced() {
		p.completeOnce.Do(func() { close(p.Completed) })
	}
}

// isSynced reports whether every piece is verified and synced. The caller must hold mu.
func (p *Payload) isSynced() bool { return p.missing == 0 && len(p.unsynced) == 0 }

// markMissing records that piece i is not, or no longer, correct.
func (p *Payload) markMissing(i int) error {
	p.syncMu.Lock()
	defer p.syncMu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.verified[i/8]&bitMask(i) == 0 {
		return nil
	}
	p.verified[i/8] &^= bitMask(i)
	p.missing++
	p.unsynced = slices.DeleteFunc(p.unsynced, func(f int) bool { return f == i })
	p.synced[i/8] &^= bitMask(i)
	return p.writeSynced()
}

// writeSynced overwrites the bitfield file in place. A partial write does no harm, because each bit is independent
// of the others. The caller must hold mu.
func (p *Payload) writeSynced() error {
	f, err := os.OpenFile(filepath.Join(p.dir, filePieces), os.O_WRONLY, 0)
	if err != nil {
		return diskError("open piece bits", err)
	}
	defer f.Close()
	_, err = f.WriteAt(p.synced, 0)
	return diskError("write piece bits", err)
}

// Fail marks the payload as failed, and closes the channel Failed. Only the first error is kept.
func (p *Payload) Fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil {
		p.err = err
		close(p.Failed)
	}
}

// Err returns the error with which the payload has failed, or nil.
func (p *Payload) Err() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

// IsComplete reports whether every piece is verified and on disk.
func (p *Payload) IsComplete() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.isSynced()
}

// Done returns how many bytes are verified.
func (p *Payload) Done() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := int64(p.Pieces-p.missing) * p.PieceLength
	if last := p.Pieces - 1; p.verified[last/8]&bitMask(last) != 0 {
		n -= int64(p.Pieces)*p.PieceLength - p.Length
	}
	return n
}

func (p *Payload) close() {
	if p.data != nil {
		_ = p.sync() // pieces that are not synced now are recovered at the next start
		_ = p.data.Close()
	}
}

// PieceSize returns the length of piece i, in bytes.
func (p *Payload) PieceSize(i int) int64 { return min(p.PieceLength, p.Length-int64(i)*p.PieceLength) }

// HasBlock reports whether piece i is verified, and offset and length describe exactly one of its blocks.
func (p *Payload) HasBlock(i, offset, length int) bool {
	if i < 0 || i >= p.Pieces {
		return false
	}
	if offset < 0 || offset%infodict.BlockSize != 0 {
		return false
	}
	left := p.PieceSize(i) - int64(offset)
	return left > 0 && int64(length) == min(infodict.BlockSize, left) && p.Has(i)
}

func (p *Payload) readAt(b []byte, at int64) (int, error) {
	p.dataMu.RLock()
	defer p.dataMu.RUnlock()
	return p.data.ReadAt(b, at)
}

func (p *Payload) writeAt(b []byte, at int64) (int, error) {
	p.dataMu.RLock()
	defer p.dataMu.RUnlock()
	return p.data.WriteAt(b, at)
}

// ReadBlock fills b from an offset of piece i.
func (p *Payload) ReadBlock(b []byte, i, offset int) error {
	_, err := p.readAt(b, int64(i)*p.PieceLength+int64(offset))
	if err != nil && !errors.Is(err, os.ErrClosed) {
		err = diskError("read payload", err)
		p.Fail(err)
	}
	return err
}

// WritePiece writes the data of piece i. It does not verify the piece or mark it as complete.
func (p *Payload) WritePiece(i int, b []byte) error {
	_, err := p.writeAt(b, int64(i)*p.PieceLength)
	if err != nil {
		err = diskError("write payload", err)
		p.Fail(err)
	}
	return err
}

// FailWrites makes every write fail from now on, so that a test can show the
// effect of a broken disk. Nothing may be written at the same time.
func (p *Payload) FailWrites() error {
	f, err := os.Open(filepath.Join(p.dir, fileData))
	if err != nil {
		return err
	}
	p.close()
	p.data = f
	return nil
}
