package contentstore

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

// small adds a file to a store and returns its SHA-256.
func small(t *testing.T, s *Store, text string) string {
	t.Helper()
	t.Helper()
	sum := sha256.Sum256([]byte(text))
	c := api.Content{SHA256: hex.EncodeToString(sum[:]), Size: int64(len(text)), Origins: []string{"http://deb.example.org/pool/a%2b1.deb?x"}}
	release, err := s.Reserve(c.SHA256, c.Size)
	require.NoError(t, err)
	defer release()
	require.NoError(t, os.WriteFile(s.Partial(c.SHA256), []byte(text), 0o600))
	require.NoError(t, s.AddFile(s.Partial(c.SHA256), ItemOf(c)))
	return c.SHA256
}

func open(t *testing.T, dir string, quota int64, pinned func(string) bool) *Store {
	t.Helper()
	t.Helper()
	s, err := Open(Config{
		Dir: dir, Quota: func() int64 { return quota }, Free: func() int64 { return 1 << 40 }, Pinned: pinned, Logger: hclog.NewNullLogger(),
	})
	require.NoError(t, err)
	return s
}

func TestQuotaEvictsTheLeastRecentlyUsed(t *testing.T) {
	dir, pin := t.TempDir(), ""
	s := open(t, dir, 100, func(sum string) bool { return sum == pin })
	a, b := small(t, s, strings.Repeat("a", 40)), small(t, s, strings.Repeat("b", 40))
	item, ok := s.Get(a)
	require.True(t, ok)
	require.Equal(t, "a+1.deb", item.Name)
	age(s, a, 3*time.Hour)
	age(s, b, 2*time.Hour)
	s.Use(a)
	c := small(t, s, strings.Repeat("c", 40))
	_, ok = s.Get(b)
	require.False(t, ok, "b was used before a")

	pin = a
	age(s, a, 3*time.Hour)
	_, err := s.Reserve("d", 70)
	require.ErrorIs(t, err, ErrNoRoom, "a is pinned")
	_, err = s.Reserve("d", 101)
	require.ErrorIs(t, err, ErrNoRoom)
	used, _ := s.Used()
	require.EqualValues(t, 40, used, "a failed reservation is released")

	s = open(t, dir, 100, nil) // after a restart
	_, ok = s.Get(a)
	require.True(t, ok)
	_, ok = s.Get(c)
	require.False(t, ok)
}

// A base outlasts other old content, but gives way to the files of today's update.
func TestBasesAreEvictedLate(t *testing.T) {
	s := open(t, t.TempDir(), 12, nil)
	base, old, today := small(t, s, "base"), small(t, s, "old."), small(t, s, "new.")
	s.cfg.IsBase = func(sum string) bool { return sum == base }
	age(s, base, 90*24*time.Hour)
	age(s, old, 2*24*time.Hour)
	has := func(sum string) bool { _, ok := s.Get(sum); return ok }
	small(t, s, "more")
	require.Equal(t, []bool{true, false, true}, []bool{has(base), has(old), has(today)})
	small(t, s, "most")
	require.Equal(t, []bool{false, true}, []bool{has(base), has(today)})
}

func TestPinnedBasesLeaveRoomForTheUpdate(t *testing.T) {
	s := open(t, t.TempDir(), 12, nil)
	base, older := small(t, s, "base"), small(t, s, "past")
	s.cfg.IsBase, s.cfg.PinBases = func(sum string) bool { return sum == base || sum == older }, true
	age(s, base, 30*24*time.Hour)
	age(s, older, 90*24*time.Hour)
	has := func(sum string) bool { _, ok := s.Get(sum); return ok }
	small(t, s, "one.")
	small(t, s, "two.")
	last := small(t, s, "last")
	require.Equal(t, []bool{true, false}, []bool{has(base), has(older)}, "only half of the quota is pinned")

	s.cfg.Pinned = func(sum string) bool { return sum == last }
	_, err := s.Reserve("too large", 9)
	require.ErrorIs(t, err, ErrNoRoom)
	require.True(t, has(base), "it would not have made enough room")
	small(t, s, "the next")
	require.False(t, has(base), "there was no other way")
}

// Large content is in the store while it is being fetched. It counts once, and stays.
func TestContentIsNotEvictedWhileItIsFetched(t *testing.T) {
	s := open(t, t.TempDir(), 100, nil)
	old := small(t, s, strings.Repeat("o", 20))
	large := Item{SHA256: strings.Repeat("a", 64), Size: 60, InfoHash: strings.Repeat("b", 40)}
	release, err := s.Reserve(large.SHA256, large.Size)
	require.NoError(t, err)
	require.NoError(t, s.AddShared(large))
	used, _ := s.Used()
	require.EqualValues(t, 80, used)

	next := small(t, s, strings.Repeat("n", 20))
	_, ok := s.Get(old)
	require.True(t, ok, "all of them fit")
	_, err = s.Reserve("d", 41)
	require.ErrorIs(t, err, ErrNoRoom)
	_, ok = s.Get(large.SHA256)
	require.True(t, ok)
	_, ok = s.Get(next)
	require.False(t, ok)
	release()
	used, _ = s.Used()
	require.EqualValues(t, 60, used)
}

// Others may fill the disk after the mirror has stored its contents.
func TestContentsLeaveAFullDisk(t *testing.T) {
	s := open(t, t.TempDir(), 100, nil)
	a, b := small(t, s, strings.Repeat("a", 40)), small(t, s, strings.Repeat("b", 40))
	age(s, a, time.Hour)
	s.cfg.Free = func() int64 { // 10 bytes are missing
		used, _ := s.Used()
		return 70 - used
	}
	s.trim()
	_, ok := s.Get(a)
	require.False(t, ok)
	_, ok = s.Get(b)
	require.True(t, ok)
	s.cfg.Quota = func() int64 { return 10 }
	s.trim()
	_, ok = s.Get(b)
	require.False(t, ok)
}

func TestOldPartialFilesGo(t *testing.T) {
	s := open(t, t.TempDir(), 100, nil)
	for _, sum := range []string{"old", "new"} {
		require.NoError(t, os.WriteFile(s.Partial(sum), []byte("half"), 0o600))
	}
	old := time.Now().Add(-keepPartial - time.Minute)
	require.NoError(t, os.Chtimes(s.Partial("old"), old, old))
	release, err := s.Reserve("old", 10)
	require.NoError(t, err)
	s.trim()
	require.FileExists(t, s.Partial("old"), "a fetch continues it")
	release()
	s.trim()
	require.NoFileExists(t, s.Partial("old"))
	require.FileExists(t, s.Partial("new"))
}

// Partial files count against the quota, and are evicted before complete files.
func TestQuotaCountsPartialFiles(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, 100, nil)
	kept := small(t, s, strings.Repeat("a", 40))
	release, err := s.Reserve("left", 50)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(s.Partial("left"), []byte(strings.Repeat("b", 50)), 0o600))
	release()
	used, _ := s.Used()
	require.EqualValues(t, 90, used)
	used, _ = open(t, dir, 100, nil).Used()
	require.EqualValues(t, 90, used, "after a restart")

	release, err = s.Reserve("next", 60)
	require.NoError(t, err)
	require.NoFileExists(t, s.Partial("left"))
	_, ok := s.Get(kept)
	require.True(t, ok)
	release()
	used, _ = s.Used()
	require.EqualValues(t, 40, used)
}

func TestFileThatIsBeingWrittenCountsOnce(t *testing.T) {
	s := open(t, t.TempDir(), 100, nil)
	release, err := s.Reserve("layer", 90)
	require.NoError(t, err)
	defer release()
	file, err := s.CreatePartial("layer")
	require.NoError(t, err)
	defer file.Close()
	require.NoError(t, file.Truncate(80))
	s.trim()
	require.FileExists(t, file.Name())
}

func age(s *Store, sum string, d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.items[sum].LastUse = time.Now().Add(-d)
}

func TestDamagedContentIsNeverReadToItsEnd(t *testing.T) {
	for name, damage := range map[string]string{"changed": "gOod", "short": "go", "long": "good!"} {
		t.Run(name, func(t *testing.T) {
			s := open(t, t.TempDir(), 100, nil)
			sum := small(t, s, "good")
			require.NoError(t, s.Verify(t.Context(), func(_ Item, err error) { require.NoError(t, err) }))
			require.NoError(t, os.WriteFile(s.path(sum), []byte(damage), 0o600))
			r, err := s.Read(sum)
			require.NoError(t, err)
			got, err := io.ReadAll(r)
			require.ErrorIs(t, err, ErrCorrupt)
			require.Less(t, len(got), 4)
			require.NoError(t, r.Close())
			_, err = s.Read(sum)
			require.ErrorIs(t, err, ErrNotFound, "it is fetched again")
		})
	}
}

func TestOneFetchServesAllCallers(t *testing.T) {
	s := open(t, t.TempDir(), 100, nil)
	begun, goOn, calls := make(chan struct{}), make(chan struct{}), 0
	f := NewFetches(FetchesConfig{Store: s, Logger: hclog.NewNullLogger(), Fetch: func(context.Context, api.Content, *Progress) (string, error) {
		calls++
		close(begun)
		<-goOn
		small(t, s, "good")
		return "test", nil
	}})
	defer f.Close()
	sum := sha256.Sum256([]byte("good"))
	c := api.Content{SHA256: hex.EncodeToString(sum[:]), Size: 4}
	state, err := f.Obtain(t.Context(), c, time.Millisecond)
	require.NoError(t, err)
	require.False(t, state.Ready, "the caller need not wait for the end")
	<-begun
	answers := make(chan api.ContentState, 8)
	for range cap(answers) {
		go func() {
			state, _ := f.Obtain(t.Context(), c, time.Minute)
			answers <- state
		}()
	}
	close(goOn)
	for range cap(answers) {
		require.True(t, (<-answers).Ready)
	}
	require.Equal(t, 1, calls)
}
