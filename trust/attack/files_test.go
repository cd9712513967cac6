package attack

import (
	"archive/tar"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/p2p/infodict"
	"redflag/trust/trusttest"
)

// TestAttackByLocalUser lets an ordinary user of a machine look for files of a real agent
// that it can change or read, and changes a version that is kept for a rollback.
func TestAttackByLocalUser(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("files have no permission bits")
	}
	w := honest(t)
	w.publishArchive("2.0.0", map[string]int64{"app.bin": 0o777, "open": 0o666, "secret": 0o600})
	stop := w.start()
	w.order("c2", "2.0.0")
	w.carried("c2")

	t.Run("files that everyone can write", func(t *testing.T) {
		files := 0
		require.NoError(t, filepath.WalkDir(filepath.Join(w.dataDir, "artifacts"), func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.Type()&fs.ModeSymlink != 0 {
				return err
			}
			files++
			info, err := d.Info()
			require.Zero(t, info.Mode()&0o022, "%s has mode %s", path, info.Mode())
			return err
		}))
		require.Greater(t, files, 3)
	})
	t.Run("a secret in a payload, read from the swarm", func(t *testing.T) {
		payloads, err := filepath.Glob(filepath.Join(w.dataDir, "swarm", "*", "data"))
		require.NoError(t, err)
		require.NotEmpty(t, payloads)
		for _, path := range payloads {
			for _, path := range []string{path, filepath.Dir(path), filepath.Join(w.dataDir, "swarm")} {
				info, err := os.Stat(path)
				require.NoError(t, err)
				require.Zero(t, info.Mode()&0o077, "%s has mode %s", path, info.Mode())
			}
		}
	})
	t.Run("a changed file in a version that is kept", func(t *testing.T) {
		kept, err := filepath.Glob(filepath.Join(w.dataDir, "artifacts", "app", "versions", "*", "app.bin"))
		require.NoError(t, err)
		changed := 0
		for _, path := range kept {
			if b, err := os.ReadFile(path); err == nil && string(b) == "genuine 1.0.0" {
				require.NoError(t, os.Chmod(path, 0o755))
				require.NoError(t, os.WriteFile(path, []byte("evil"), 0o755))
				changed++
			}
		}
		require.Equal(t, 1, changed, "%v", kept)
		stop()
		w.patience = 2 * time.Second // nobody serves 1.0.0 any more: the agent cannot fetch it again
		w.start()
		w.command(api.Command{ID: "c3:a1", RolloutID: "c3", Kind: api.KindRollback})
		w.until("the rollback ends", func() bool { return w.reported("c3").Terminal() })
		require.NotContains(t, w.running(), "evil")
	})
}

// publishArchive signs and seeds a version that consists of files with these modes.
func (w *world) publishArchive(version string, modes map[string]int64) {
	w.t.Helper()
	var b bytes.Buffer
	out := tar.NewWriter(&b)
	for name, mode := range modes {
		content := "genuine " + version
		require.NoError(w.t, out.WriteHeader(&tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: mode, Size: int64(len(content))}))
		_, err := out.Write([]byte(content))
		require.NoError(w.t, err)
	}
	require.NoError(w.t, out.Close())
	torrent, err := infodict.Make(bytes.NewReader(b.Bytes()), int64(b.Len()))
	require.NoError(w.t, err)
	target := trusttest.Target("app", version, "app.tar", b.Bytes(), torrent.InfoHash, torrent.PieceLength)
	target.Custom.Install = &api.Install{Type: api.InstallArchive, UnpackedSize: 1 << 10, UnpackedFiles: len(modes)}
	w.repo.PublishTarget(target)
	w.seed(torrent, b.Bytes())
}
