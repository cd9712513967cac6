package contentstore

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/base/durable"
)

func TestLinkedContentIsOneFileAndKeepsItsTime(t *testing.T) {
	s := open(t, t.TempDir(), 100, nil)
	sum := small(t, s, "a list")
	item, _ := s.Get(sum)
	list := filepath.Join(t.TempDir(), "Packages")
	require.NoError(t, s.LinkTo(sum, list))
	require.True(t, durable.IsLinked(list))
	require.NoError(t, s.Remove(sum))
	require.False(t, durable.IsLinked(list))

	published := time.Unix(1_700_000_000, 0)
	require.NoError(t, os.Chtimes(list, published, published))
	require.NoError(t, s.AddLink(list, item))
	require.True(t, durable.IsLinked(list))
	s = open(t, s.cfg.Dir, 100, nil)
	s.Use(sum)
	info, err := os.Stat(list)
	require.NoError(t, err)
	require.WithinDuration(t, published, info.ModTime(), 0, "a scan takes it for the time of the source's last change")

	require.NoError(t, os.WriteFile(list, []byte("a lisp"), 0o600))
	require.ErrorIs(t, s.LinkTo(sum, list+".new"), ErrCorrupt)
	require.ErrorIs(t, s.AddLink(list, item), ErrCorrupt)
	require.Empty(t, s.Items())
}
