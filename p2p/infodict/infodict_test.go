package infodict

import (
	"bytes"
	"strings"
	"testing"

	"github.com/anacrolix/torrent/metainfo"
	"github.com/stretchr/testify/require"
)

func TestMakeTorrentIsCanonical(t *testing.T) {
	payload := strings.Repeat("redflag", 100_000)
	a, err := Make(strings.NewReader(payload), int64(len(payload)))
	require.NoError(t, err)
	b, err := Make(bytes.NewBufferString(payload), int64(len(payload)))
	require.NoError(t, err)
	require.Equal(t, a, b)
	_, err = a.Verify()
	require.NoError(t, err)
	require.Len(t, a.Info, Size(a.Length, a.PieceLength))

	// The library reads the same from it, and finds it private.
	info, err := (&metainfo.MetaInfo{InfoBytes: a.Info}).UnmarshalInfo()
	require.NoError(t, err)
	require.True(t, *info.Private)
	l, err := FromLibrary(&info)
	require.NoError(t, err)
	require.Equal(t, a.Info, l.Encode())

	for _, length := range []int64{0, -1, int64(len(payload)) - 1, int64(len(payload)) + 1} {
		_, err = Make(strings.NewReader(payload), length)
		require.ErrorIs(t, err, ErrInvalid)
	}
}

func TestPieceLengthKeepsTheCountSane(t *testing.T) {
	for _, length := range []int64{1, 40 << 20, 512 << 20, 512<<20 + 1, 16 << 30, 1 << 40} {
		size := PieceLengthFor(length)
		require.NoError(t, Check(length, size))
		if size < maxPieceLength {
			require.LessOrEqual(t, CountPieces(length, size), targetPieces)
		}
	}
}

func FuzzParseInfo(f *testing.F) {
	payload := strings.Repeat("x", 300_000)
	t, err := Make(strings.NewReader(payload), int64(len(payload)))
	require.NoError(f, err)
	f.Add(t.Info)
	f.Add([]byte("d6:lengthi1e4:name7:payload12:piece lengthi262144e6:pieces20:"))
	f.Fuzz(func(t *testing.T, b []byte) {
		l, err := Parse(b)
		if err == nil && !bytes.Equal(l.Encode(), b) {
			t.Fatalf("%q reads as another dictionary", b)
		}
	})
}

func TestParseHashIsStrictAndDoesNotAllocate(t *testing.T) {
	good := strings.Repeat("0a", HashSize)
	h, err := ParseHash(good)
	require.NoError(t, err)
	require.Equal(t, good, h.HexString())
	require.Zero(t, testing.AllocsPerRun(10, func() { _, _ = ParseHash(good) }))
	for _, bad := range []string{"", good[2:], good + "0", good + "00", strings.ToUpper(good), "x" + good[1:]} {
		_, err := ParseHash(bad)
		require.ErrorIs(t, err, ErrInvalid, bad)
	}
}
