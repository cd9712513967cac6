package contentstore

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// download reserves room for a file of repeated letters, and writes its partial file. finish adds it to the store.
func download(t *testing.T, s *Store, letter string, size int) (sum string, finish, release func()) {
	t.Helper()
	c := api.Content{SHA256: strings.Repeat(letter, 64), Size: int64(size)}
	release, err := s.ReserveDownload(c.SHA256, c.Size)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(s.Partial(c.SHA256), []byte(strings.Repeat(letter, size)), 0o600))
	return c.SHA256, func() {
		require.NoError(t, s.AddFile(s.Partial(c.SHA256), ItemOf(c)))
		release()
	}, release
}

func holds(s *Store, sums ...string) (held []bool) {
	for _, sum := range sums {
		_, ok := s.Get(sum)
		held = append(held, ok)
	}
	return held
}

func TestExcessDisplacesNothingAndExpires(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, 100, nil)
	old := small(t, s, strings.Repeat("o", 60))
	large, finish, _ := download(t, s, "a", 300)
	finish()
	s = open(t, dir, 100, nil)
	later := small(t, s, strings.Repeat("l", 40))
	s.trim()
	require.Equal(t, []bool{true, true, true}, holds(s, old, large, later), "also after a restart")

	s.excess[large] = time.Now().Add(-2 * excessLife)
	s.trim()
	require.Equal(t, []bool{true}, holds(s, large), "a neighbour has just asked for it")
	age(s, large, excessLife+time.Minute)
	s.trim()
	s.trim()
	require.Equal(t, []bool{true, false, true}, holds(s, old, large, later))
	require.NoFileExists(t, s.path(large+excessSuffix))
}

func TestLayersThatOnlyFitOneByOneAreAllKept(t *testing.T) {
	s := open(t, t.TempDir(), 100, nil)
	old := small(t, s, strings.Repeat("o", 30))
	age(s, old, 2*baseAge)
	a, finishA, _ := download(t, s, "a", 60)
	b, finishB, _ := download(t, s, "b", 60)
	finishA()
	finishB()
	s.trim()
	require.Equal(t, []bool{true, true, true}, holds(s, old, a, b))
}

func TestImageOfManySmallLayersStaysWhole(t *testing.T) {
	pull := func(disk int64) (s *Store, files []string) {
		s = open(t, t.TempDir(), 100, nil)
		s.cfg.Free = func() int64 { return disk - sizeOf(s.Items()) }
		files = append(files, small(t, s, strings.Repeat("o", 50)))
		age(s, files[0], 2*baseAge)
		for _, letter := range []string{"a", "b", "c", "d"} {
			layer, finish, _ := download(t, s, letter, 40)
			finish()
			files = append(files, layer)
		}
		s.trim()
		return s, files
	}
	s, files := pull(230)
	require.Equal(t, []bool{false, false, false, true, true}, holds(s, files...), "the engine needs the rest of this disk")

	s, files = pull(1000)
	require.Equal(t, []bool{false, true, true, true, true}, holds(s, files...))
	for i, layer := range files[1:] {
		age(s, layer, 2*excessLife-time.Duration(i)*time.Hour)
		if s.isExcess(layer) {
			s.excess[layer] = time.Time{}
		}
	}
	s.trim()
	require.Equal(t, []bool{false, false, false, true, true}, holds(s, files...), "the newest stay, as bases for deltas")
	require.Empty(t, s.excess)
}

func TestInterruptedExcessWaitsForTheNextBillingPeriod(t *testing.T) {
	s := open(t, t.TempDir(), 100, nil)
	large, _, release := download(t, s, "a", 300)
	release()
	s.excess[large] = time.Now().AddDate(0, 0, -31)
	s.trim()
	require.FileExists(t, s.Partial(large))
	s.excess[large] = time.Now().Add(-unfinishedLife - time.Minute)
	s.trim()
	require.NoFileExists(t, s.Partial(large))
}

func TestExcessLeavesRoomOnTheDisk(t *testing.T) {
	s, disk := open(t, t.TempDir(), 100, nil), int64(1300)
	s.cfg.Free = func() int64 { return disk - sizeOf(s.Items()) }
	old := small(t, s, strings.Repeat("o", 50))
	first, finish, _ := download(t, s, "a", 300)
	finish()

	tooLarge := api.Content{SHA256: strings.Repeat("f", 64), Size: 400}
	require.False(t, s.Fits(tooLarge))
	_, err := s.ReserveDownload(tooLarge.SHA256, tooLarge.Size)
	require.ErrorIs(t, err, ErrNoRoom, "an engine could not unpack it")
	require.Equal(t, []bool{true, true}, holds(s, old, first))

	second, finish, _ := download(t, s, "b", 300)
	finish()
	require.Equal(t, []bool{true, false, true}, holds(s, old, first, second))
	disk = 600 // other programs have written
	s.trim()
	require.Equal(t, []bool{true, false}, holds(s, old, second))

	_, err = open(t, t.TempDir(), 0, nil).ReserveDownload(first, 1)
	require.ErrorIs(t, err, ErrNoRoom, "the cache is off")
}
