package workaround

import (
	"testing"

	"github.com/anacrolix/torrent/metainfo"
	"github.com/anacrolix/torrent/storage"
	"github.com/stretchr/testify/require"
)

// watchedCompletion calls asked when the library wants to know whether it has a piece.
type watchedCompletion struct {
	storage.PieceCompletion
	asked func()
}

func (c watchedCompletion) Get(key metainfo.PieceKey) (storage.Completion, error) {
	c.asked()
	return c.PieceCompletion.Get(key)
}

// TestLibraryShowsTheInfoBeforeItsPieces looks at a torrent while the library sets up its pieces.
func TestLibraryShowsTheInfoBeforeItsPieces(t *testing.T) {
	p, l := newPayload(t, 1), newLibrary(t, nil)
	defer l.close()
	known := &watchedCompletion{PieceCompletion: storage.NewMapPieceCompletion()}
	added := l.add(p.hash, nil, storage.NewFileWithCompletion(l.dir, known))
	early := false
	known.asked = func() { early = early || added.Info() != nil && !HasInfo(added) }

	require.NoError(t, added.SetInfoBytes(p.info))
	require.True(t, early, "Info waits for the pieces now: delete HasInfo")
	require.True(t, HasInfo(added))
}
