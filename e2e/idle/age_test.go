package idle

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/tier"
	"redflag/trust"
	"redflag/trust/trusttest"
)

func TestUpdateDoesNotPayForEarlierVersions(t *testing.T) {
	tier.Computes(t)
	simulateShops(t, func(s *shops) {
		s.Set("", api.SettingAgentScan, "0s")
		link := s.addAgent("till", "shop")
		update := func(version string) (bytes int64) {
			s.publish(version, 1000)
			before := link.Usage()
			s.install(api.Selector{All: true}, version)
			return link.Usage().Sub(before).Bytes
		}
		update("3")
		early := update("4")
		size := s.signOldVersions(tier.Size(400, 2600, 2600)) // as large as 1,000 versions with their deltas
		catchUp := update("5")
		late := update("6")
		s.T.Logf("metadata of %d bytes: an update costs %d instead of %d, and %d after a long absence", size, late, early, catchUp)
		require.Less(s.T, catchUp-early, int64(size/2))
		require.Less(s.T, late-early, int64(30_000))
	})
}

// signOldVersions adds versions without payloads to the metadata, and returns its size.
func (s *shops) signOldVersions(n int) int {
	s.T.Helper()
	var old []trust.Target
	for i := range n {
		version := fmt.Sprint("0.", i)
		sum := sha256.Sum256([]byte(version))
		old = append(old, trusttest.Target("app", version, "app", sum[:], fmt.Sprintf("%x", sum[:20]), 16<<10))
	}
	keys := s.Publisher.Keys
	signed, err := keys.AddTargets(trust.RoleTargets, keys.Targets(), old, time.Now())
	require.NoError(s.T, err)
	s.Node.Do(http.MethodPut, "/v1/trust", api.TrustUpdate{Targets: signed}, nil)
	require.NoError(s.T, keys.Commit(signed))
	return len(signed)
}

func TestNodeKeepsNoGoroutineForAVersion(t *testing.T) {
	simulateShops(t, func(s *shops) {
		const versions = 20
		time.Sleep(time.Minute)
		before := runtime.NumGoroutine()
		for v := range versions {
			s.publish(strconv.Itoa(3+v), 1000)
		}
		time.Sleep(time.Minute)
		require.Less(s.T, runtime.NumGoroutine()-before, versions/2)
	})
}

// If this test fails, some part of an agent writes a file by a timer, or after each poll.
func TestIdleAgentSparesItsDisk(t *testing.T) {
	forAWholeDay(t)
	simulateShops(t, func(s *shops) {
		const (
			perWrite   = 20_000  // what ext4 adds for a synced file
			perJournal = 200_000 // the journal is changed in place
		)
		s.addAgent("till", "shop")
		s.install(api.Selector{All: true}, "1")
		time.Sleep(30 * time.Minute)
		dir := s.Machines[0].Config.DataDir
		before := filesIn(dir)
		writes := map[string]int{}
		var bytes int64
		for range day / time.Minute {
			time.Sleep(time.Minute)
			now := filesIn(dir)
			for path, file := range now {
				if os.SameFile(before[path], file) && before[path].ModTime().Equal(file.ModTime()) {
					continue
				}
				writes[file.Name()]++
				if file.Name() == "journal.db" {
					bytes += perJournal
				} else {
					bytes += perWrite + file.Size()
				}
			}
			before = now
		}
		s.T.Log(bytes, "bytes in", writes)
		require.Positive(s.T, writes["journal.db"], "the day has a scan")
		require.Less(s.T, bytes, int64(5_000_000))
	})
}

// filesIn describes the regular files below dir, but for those that vanish meanwhile.
func filesIn(dir string) map[string]fs.FileInfo {
	files := map[string]fs.FileInfo{}
	_ = filepath.Walk(dir, func(path string, file fs.FileInfo, _ error) error {
		if file != nil && file.Mode().IsRegular() {
			files[path] = file
		}
		return nil
	})
	return files
}
