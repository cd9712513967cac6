package fetch

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/host/versions"
	"redflag/internal/deltas/deltaproto"
)

// oneDownload is a store whose only payload is the file at path.
type oneDownload struct {
	Payloads
	path       string
	sharedFrom string
}

func (d *oneDownload) Open(string) (io.ReadSeekCloser, error) { return os.Open(d.path) }

func (d *oneDownload) ShareFrom(_, path string) error {
	d.sharedFrom = path
	return nil
}

func TestEditedFileIsHashedAndLoggedOnce(t *testing.T) {
	f, download := offlineFetcher(t), &oneDownload{path: filepath.Join(t.TempDir(), "data")}
	var log bytes.Buffer
	f.payloads.log = hclog.New(&hclog.LoggerOptions{Output: &log})
	f.payloads.swarm = download
	require.NoError(t, os.WriteFile(download.path, []byte("signed"), 0o600))
	r := &versions.Record{Name: "app", Version: "1", FileName: "app", Length: 6, SHA256: deltaproto.SumOf([]byte("signed")), InfoHash: "info"}
	require.NoError(t, f.cfg.Versions.Put(r, func(dir string) error { return os.WriteFile(filepath.Join(dir, "app"), []byte("signed"), 0o600) }))
	require.NoError(t, f.cfg.Versions.SwitchTo(r.Name, r.FolderName()))
	installed := f.cfg.Versions.Files(r, r.FileName)
	writeAndShare := func(text string, modified int64) {
		require.NoError(t, os.WriteFile(installed, []byte(text), 0o600))
		require.NoError(t, os.Chtimes(installed, time.Time{}, time.Unix(modified, 0)))
		f.ShareInstalled(t.Context())
	}

	writeAndShare("edited", 1)
	writeAndShare("signed", 1)
	require.Empty(t, download.sharedFrom, "a file that looks unchanged is not read again")
	require.Equal(t, 1, strings.Count(log.String(), "is kept"))

	writeAndShare("signed", 2)
	require.Equal(t, installed, download.sharedFrom)
	require.NoFileExists(t, download.path+".probe")
}
