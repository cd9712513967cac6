package piecestore

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"redflag/p2p/infodict"

	"github.com/stretchr/testify/require"
)

func TestBitsWithoutDataCountForNothing(t *testing.T) {
	const pieceLength, length = infodict.MinPieceLength, 10 * infodict.MinPieceLength
	dir := t.TempDir()
	p := newPayload(dir, length, pieceLength)
	require.NoError(t, p.writeBits())
	require.NoError(t, p.create())
	require.NoError(t, p.markVerified(9))
	require.NoError(t, p.markVerified(9))
	p.close()

	again := newPayload(dir, length, pieceLength)
	require.NoError(t, again.readBits())
	require.True(t, again.Has(9))
	require.EqualValues(t, pieceLength, again.Done())

	require.NoError(t, os.Truncate(filepath.Join(dir, fileData), 1))
	lost := newPayload(dir, length, pieceLength)
	require.NoError(t, lost.readBits())
	require.Zero(t, lost.Done())
}

// Pieces are synced together, but a process that dies loses none.
func TestVerifiedPiecesAreKeptTogether(t *testing.T) {
	const pieces, length = 5, 5*infodict.MinPieceLength - 7
	data := make([]byte, length)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(data)
	clear(data[infodict.MinPieceLength : infodict.MinPieceLength+infodict.BlockSize]) // a piece may begin with zeros
	torrent, err := infodict.Make(bytes.NewReader(data), length)
	require.NoError(t, err)
	info, err := infodict.Parse(torrent.Info)
	require.NoError(t, err)
	open := func(dir string) *Payload {
		p := newPayload(dir, length, infodict.MinPieceLength)
		if _, err := os.Stat(filepath.Join(dir, filePieces)); err == nil {
			require.NoError(t, p.readBits())
		} else {
			require.NoError(t, p.writeBits())
		}
		require.NoError(t, p.create())
		return p
	}
	dir := t.TempDir()
	first := open(dir)
	for i := range 3 {
		at := i * infodict.MinPieceLength
		_, err := first.data.WriteAt(data[at:at+infodict.MinPieceLength], int64(at))
		require.NoError(t, err)
		require.NoError(t, first.markVerified(i))
	}
	require.NoError(t, first.markMissing(2))

	again := open(dir)
	require.True(t, again.Has(0))
	require.False(t, again.Has(1), "not synced yet")
	require.NoError(t, again.recoverPieces(again.data, info.Hashes))
	require.True(t, again.Has(1))
	require.True(t, again.Has(2))
	require.False(t, again.IsComplete())
	for i := 3; i < pieces; i++ {
		at := i * infodict.MinPieceLength
		_, err := again.data.WriteAt(data[at:min(length, at+infodict.MinPieceLength)], int64(at))
		require.NoError(t, err)
		require.NoError(t, again.markVerified(i))
	}
	require.True(t, again.IsComplete())
	require.True(t, again.hasValidStamp())
	last := open(dir)
	require.True(t, last.IsComplete())
	require.EqualValues(t, length, last.Done())
}

// The time of a long download does not count as time without use.
func TestPayloadIsUsedWhenItIsComplete(t *testing.T) {
	s, err := Open(t.TempDir(), nil)
	require.NoError(t, err)
	p := newPayload(filepath.Join(s.root, "hash"), infodict.MinPieceLength, infodict.MinPieceLength)
	require.NoError(t, os.Mkdir(p.dir, 0o700))
	require.NoError(t, p.writeBits())
	require.NoError(t, p.create())
	require.NoError(t, p.setInfo([]byte("info")))
	require.NoError(t, s.MarkUsed("hash", time.Now().Add(-time.Hour)))
	require.Greater(t, time.Since(s.LastUse("hash")), 59*time.Minute)
	require.NoError(t, p.markVerified(0))
	require.Less(t, time.Since(s.LastUse("hash")), time.Minute)
	p.close()
}

func FuzzReadBits(f *testing.F) {
	f.Add([]byte{0xff, 0xff})
	f.Add([]byte{0x00})
	f.Fuzz(func(t *testing.T, b []byte) {
		const length = 11*infodict.MinPieceLength - 5
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, filePieces), b, 0o600))
		require.NoError(t, os.WriteFile(filepath.Join(dir, fileData), nil, 0o600))
		require.NoError(t, os.Truncate(filepath.Join(dir, fileData), length))
		p := newPayload(dir, length, infodict.MinPieceLength)
		require.NoError(t, p.readBits())
		if n := p.Done(); n < 0 || n > length || p.missing < 0 || (n == length) != (p.missing == 0) {
			t.Fatalf("%d bytes done, %d pieces missing", n, p.missing)
		}
	})
}

// The sync after a failed one succeeds, although the data of the first is gone.
func TestFailedSyncIsNotForgotten(t *testing.T) {
	p := newPayload(t.TempDir(), 2*infodict.MinPieceLength, infodict.MinPieceLength)
	require.NoError(t, p.create())
	require.NoError(t, p.writeBits())
	good := p.data
	broken, err := os.Open(good.Name())
	require.NoError(t, err)
	require.NoError(t, broken.Close())
	p.data = broken
	require.ErrorIs(t, p.markVerified(0), ErrDisk)
	p.data = good
	require.ErrorIs(t, p.sync(), ErrDisk)
	p.close()

	again := newPayload(p.dir, p.Length, p.PieceLength)
	require.NoError(t, again.readBits())
	require.False(t, again.Has(0))
}

func TestImportedPayloadIsCheckedAgainstWhatWasUploaded(t *testing.T) {
	content := make([]byte, 2*infodict.MinPieceLength+100)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	torrent, err := infodict.Make(bytes.NewReader(content), int64(len(content)))
	require.NoError(t, err)
	hash, err := torrent.Verify()
	require.NoError(t, err)
	content[infodict.BlockSize] ^= 1 // the disk damages the second block before the import
	path := filepath.Join(t.TempDir(), "upload")
	require.NoError(t, os.WriteFile(path, content, 0o600))
	s, err := Open(t.TempDir(), nil)
	require.NoError(t, err)
	defer s.Close()
	p, err := s.Import(hash, torrent, path)
	require.NoError(t, err)

	block := make([]byte, infodict.BlockSize)
	require.NoError(t, p.ReadChecked(block[:100], 2, 0))
	require.NoError(t, p.ReadChecked(block, 0, 0), "a hash of the whole piece would fail")
	require.ErrorIs(t, p.ReadChecked(block, 0, infodict.BlockSize), errDamaged)
}
